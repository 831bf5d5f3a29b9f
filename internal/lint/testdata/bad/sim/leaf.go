package sim

import _ "example.com/bad/internal/leaf"
