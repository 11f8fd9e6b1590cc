module baton.example/baton.git/sdk/go

go 1.19
