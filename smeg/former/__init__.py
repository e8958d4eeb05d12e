"""Code that only programs for earlier releases use. Nothing imports this folder: `smeg/moved.txt` leads to it."""
