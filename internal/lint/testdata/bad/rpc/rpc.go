package rpc // want "the package has no comment; describe its purpose and scope"

import (
	"fmt"

	"github.com/rs/zerolog"

	"example.com/bad/sim" // want "sim is banned in rpc; use only the lower layers of ring <- node <- {rpc, sim} <- cmd (rule 4)"
)

type Peers struct{ log zerolog.Logger } // want "exported name Peers in rpc has no comment; document its meaning, units and errors"

func Dial() { // want "exported name Dial in rpc has no comment; document its meaning, units and errors"
	fmt.Println(sim.Seed) // want "fmt.Println is banned in rpc; use an error, Events or an io.Writer that the caller passes"
}

func (p *Peers) Close() {} // want "exported name Close in rpc has no comment; document its meaning, units and errors"

func (p *Peers) String() string { return "" }

type (
	Client  struct{} // want "exported name Client in rpc has no comment; document its meaning, units and errors"
	private struct{}
)

func (private) Exported() {}

var Port = func() int { // want "exported name Port in rpc has no comment; document its meaning, units and errors"
	return 1
}

// Limits of the wire.
const (
	MaxKey   = 1
	MaxValue = 2
)
