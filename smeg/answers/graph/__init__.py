"""Builds the topology of the meshes for `smeg-cli graph`, and renders it as DOT or Mermaid."""
