// Rooms is a replicated chat server that needs no other service. Each process embeds a server of the ring. Each room
// lives in the memory of one process, which also stores the room's text in the ring. To start three processes:
//
//	go build ./internal/examples/rooms
//	./rooms -ring 127.0.0.1:7400 -http 127.0.0.1:8080 -data a &
//	./rooms -ring 127.0.0.1:7410 -http 127.0.0.1:8081 -data b -join 127.0.0.1:7400 &
//	./rooms -ring 127.0.0.1:7420 -http 127.0.0.1:8082 -data c -join 127.0.0.1:7400 &
//	curl -L 127.0.0.1:8081/lobby -d say=hello
package main
