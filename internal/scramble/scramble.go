package scramble

import "github.com/chordkv/chord/ring"

// Install gives each virtual node of a *node.Process the predecessor and the successors that neighbors returns for it,
// and empties the node's finger table. A successor list is cut where it stops running clockwise. Package node sets the
// variable when it is initialized.
var Install func(process any, neighbors func(self ring.Ref) ring.View)
