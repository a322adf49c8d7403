// Package connect holds what the examples share: a connection, and a producer and a stream that survive failures.
package connect

import (
	"context"
	"encoding/base64"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"log"
	"os"
	"time"
)

// login is "user:password".
type login string

func (login) RequireTransportSecurity() bool { return true }

func (l login) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte(l))}, nil
}

// Dial uses TLS if VARVE_TLS_CA names a CA file, and logs in with VARVE_USER and VARVE_PASSWORD.
func Dial(address string) *grpc.ClientConn {
	transport, err := insecure.NewCredentials(), error(nil)
	if ca := os.Getenv("VARVE_TLS_CA"); ca != "" {
		if transport, err = credentials.NewClientTLSFromFile(ca, ""); err != nil {
			log.Fatal(err)
		}
	} else if os.Getenv("VARVE_USER") != "" {
		log.Fatal("a login requires TLS: set VARVE_TLS_CA")
	}
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(transport),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 20 * time.Second}), // The broker's host can vanish.
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64 << 20)),               // A message can exceed the default of 4 MiB.
	}
	if user := os.Getenv("VARVE_USER"); user != "" {
		options = append(options, grpc.WithPerRPCCredentials(login(user+":"+os.Getenv("VARVE_PASSWORD"))))
	}
	conn, err := grpc.NewClient(address, options...)
	if err != nil {
		log.Fatal(err)
	}
	return conn
}
