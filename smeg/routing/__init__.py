"""Routes to prefixes through other members, across any number of meshes. `docs/routing.md` has the rules."""
