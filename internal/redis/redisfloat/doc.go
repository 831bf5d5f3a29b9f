// Package redisfloat parses, adds and formats floating-point numbers as Redis does. INCRBYFLOAT uses the 64-bit
// mantissa of an x87 long double, so that 0.1 plus 0.2 prints as 0.3. Sorted set scores are float64 values.
package redisfloat
