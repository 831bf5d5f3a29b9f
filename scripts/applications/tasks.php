<?php

// The part of the PHP drivers that does not depend on the application. See ../applications.sh for the protocol.

// Returns false if the worker is shutting down, and the task must be returned to its queue.
function run(string $task): bool
{
    if (str_starts_with($task, 'held') && getenv('HELD')) {
        file_put_contents(getenv('HELD'), "$task\n", FILE_APPEND);
        while (!file_exists(getenv('STOPPING'))) {
            usleep(50_000);
        }
        return false;
    }
    usleep(10_000);
    file_put_contents(getenv('DONE'), "$task\n", FILE_APPEND);
    return true;
}

function submitAll(callable $submit): void
{
    for ($line = fgets(STDIN); $line !== false;) {
        try {
            $submit(trim($line));
            $line = fgets(STDIN);
        } catch (Exception $e) { // the task may have been queued, so it may run twice
            fwrite(STDERR, $e->getMessage() . "\n");
            usleep(100_000);
        }
    }
}
