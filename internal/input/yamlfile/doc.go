// Package yamlfile decodes YAML files that people write by hand, such as scenarios and ring descriptions. It accepts
// units in values, rejects unknown fields, and reports every problem with its line.
package yamlfile
