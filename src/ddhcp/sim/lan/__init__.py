"""Two or three servers that share their client networks, checked from the clients' side."""
