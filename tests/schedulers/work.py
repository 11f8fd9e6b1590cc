"""The jobs of schedulers_test.py, under Celery."""
import os
import signal
import subprocess
import time


def perform(job: str, key: str) -> None:
    def database(step: str) -> bytes:
        return subprocess.check_output(['./database.sh', job, key, step])

    is_first = int(database('begin')) == 1
    if job == 'blocks':
        time.sleep(15)
    elif job == 'throws':
        database('outage')
    elif job == 'always_throws':
        raise RuntimeError('the work fails')
    elif job == 'hangs' and is_first:
        time.sleep(3600)
    elif job == 'forks':
        if (child := os.fork()) == 0:
            database('write')
            os._exit(0)
        os.waitpid(child, 0)
        return
    elif job == 'is_killed' and is_first:
        os.kill(os.getpid(), signal.SIGKILL)
    elif job == 'is_killed_after_commit':
        database('invoice')
        if is_first:
            os.kill(os.getpid(), signal.SIGKILL)
        return
    database('write')
