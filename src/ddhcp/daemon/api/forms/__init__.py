"""The shared configuration as forms: their fields, and reading and changing one entry as text."""
