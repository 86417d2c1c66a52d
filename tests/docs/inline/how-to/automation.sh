openssl rand -hex 24 | grep -Ex "[0-9a-f]{48}"
