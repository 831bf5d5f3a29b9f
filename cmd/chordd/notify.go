package main

import (
	"fmt"
	"net"
	"strings"
)

// notifySystemd tells the systemd that has started the program, if one has, and waits for that, that it serves now.
func notifySystemd(environ []string) error {
	for _, entry := range environ {
		socket, ok := strings.CutPrefix(entry, "NOTIFY_SOCKET=")
		if !ok || socket == "" {
			continue
		}
		conn, err := net.Dial("unixgram", socket) // an "@" in front means to Go what it means to systemd
		if err != nil {
			return fmt.Errorf("notify systemd: %w", err)
		}
		defer conn.Close()
		_, err = conn.Write([]byte("READY=1"))
		return err
	}
	return nil
}
