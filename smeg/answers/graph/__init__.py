"""The answer of `graph`: the topology of the meshes, in DOT or Mermaid."""
