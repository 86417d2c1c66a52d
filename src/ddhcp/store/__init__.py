"""Persistent storage: the SQLite database of leases and address blocks, and its writer process.

The core emits changes, and ``committer.py`` collects them into batches and holds back the replies that depend on them.
``writer.py`` commits each batch outside the event loop, through ``database.py``.
"""
