package node

import _ "example.com/bad/internal/leaf" // want "internal/leaf is banned in node; use only the lower layers of ring <- node <- {rpc, sim} <- cmd (rule 4)"
