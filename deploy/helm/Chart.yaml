apiVersion: v2
name: holdfast
description: S3-compatible object store that encrypts with your key and survives lost drives
type: application
version: 0.6.0
kubeVersion: ">=1.29.0-0"
