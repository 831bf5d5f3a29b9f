<?php

require __DIR__ . '/tasks.php';
foreach (['Queue', 'Redis', 'Events', 'Bus'] as $part) {
    require_once "Illuminate/$part/autoload.php";
}

use Illuminate\Contracts;
use Illuminate\Queue;

class Task implements Contracts\Queue\ShouldQueue
{
    use Queue\InteractsWithQueue;

    public $tries = 2; // returning the job counts as an attempt

    public function __construct(public string $task) {}

    public function handle()
    {
        if (!run($this->task)) {
            $this->release();
        }
    }
}

class Errors implements Contracts\Debug\ExceptionHandler
{
    public function report(Throwable $e) { fwrite(STDERR, $e->getMessage() . "\n"); }
    public function shouldReport(Throwable $e) { return true; }
    public function render($request, Throwable $e) {}
    public function renderForConsole($output, Throwable $e) {}
}

$queues = new Queue\Capsule\Manager;
$app = $queues->getContainer();
$app->instance(Contracts\Container\Container::class, $app);
$app->instance(Contracts\Bus\Dispatcher::class, new Illuminate\Bus\Dispatcher($app));

// These are the settings of a new Laravel project.
$redis = new Illuminate\Redis\RedisManager($app, 'phpredis', [
    'options' => ['prefix' => 'laravel_database_'],
    'default' => ['url' => getenv('REDIS_URL')],
]);
$queues->addConnector('redis', fn () => new Queue\Connectors\RedisConnector($redis));
$queues->addConnection(['driver' => 'redis', 'queue' => 'default', 'retry_after' => 90, 'block_for' => null]);

if ($argv[1] === 'send') {
    submitAll(fn ($task) => $queues->getConnection()->push(new Task($task)));
    exit;
}
$worker = new Queue\Worker($queues->getQueueManager(), new Illuminate\Events\Dispatcher($app), new Errors, fn () => false);
exit($worker->daemon('default', 'default', new Queue\WorkerOptions));
