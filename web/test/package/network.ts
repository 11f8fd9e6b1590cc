/** Matches code that uses the network, or that loads more code. */
export const NETWORK =
  /WebSocket|WebTransport|EventSource|XMLHttpRequest|RTCPeer|SharedWorker|sendBeacon|\bfetch\b|\bimport\b ?[({*]|TabFrame/;
