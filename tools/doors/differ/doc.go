// Package differ is a differential tester. It sends the same random commands to a server under test and to a reference
// server, and reports where their replies differ.
//
// Commands are grouped into independent sequences called chapters. Each chapter has its own keys, connections and
// random source, so a difference can be reproduced by replaying just that chapter. The tester then shrinks the chapter
// to the few commands that trigger the difference.
package differ
