"""Who the nodes of a swarm are, and what this node knows about each."""
