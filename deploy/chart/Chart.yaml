apiVersion: v2
name: chord
description: A replicated, linearizable key-value store that applications use as a highly available Redis
type: application
version: 0.2.0
kubeVersion: ">=1.27.0-0"
home: https://github.com/chordkv/chord
keywords: [redis, sentinel, key-value, database]
