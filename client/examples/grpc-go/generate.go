// Package examples holds no code. "go generate" writes the stubs into the folder v1.
package examples

//go:generate go build -o bin/ tool
//go:generate sh -c "PATH=bin:${DOLLAR}PATH protoc -I../../../proto --go_out=module=varve:. --go-grpc_out=module=varve:. ../../../proto/varve/v1/*.proto"
