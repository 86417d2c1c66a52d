python -m bench.history_cost --periods 2000
