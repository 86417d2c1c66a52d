"""Answer DNS queries for the published names: ``zones`` holds them, ``responder`` and ``server`` serve them."""
