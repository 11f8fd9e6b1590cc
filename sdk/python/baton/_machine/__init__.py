"""The state machines of docs/internals/server-libraries.md, which all three
libraries share. They do no I/O and read no clock. Times are in milliseconds."""
