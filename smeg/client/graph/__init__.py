"""Builds the topology of the meshes for `smeg-cli get-graph`, and renders it as DOT or Mermaid."""
