# The compiled build, if there is one, simulates in half the time.
export PYTHONPATH=$ROOT/build/compiled
