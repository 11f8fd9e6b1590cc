module peers

go 1.19

require baton.example/baton.git/sdk/go v0.0.0

replace baton.example/baton.git/sdk/go => ../../../sdk/go
