<?php

require __DIR__ . '/tasks.php';
foreach (['Messenger', 'Messenger/Bridge/Redis', 'EventDispatcher'] as $part) {
    require_once "Symfony/Component/$part/autoload.php";
}
require_once 'Psr/Container/autoload.php';

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger;

class Task
{
    public function __construct(public string $task) {}
}

// Stands in for the framework's service locators. There is only one transport.
class Locator implements Psr\Container\ContainerInterface
{
    public function __construct(private object $service) {}
    public function get(string $id) { return $this->service; }
    public function has(string $id): bool { return true; }
}

$transport = (new Messenger\Bridge\Redis\Transport\RedisTransportFactory)
    ->createTransport(getenv('REDIS_URL'), [], new Messenger\Transport\Serialization\PhpSerializer);

if ($argv[1] === 'send') {
    submitAll(fn ($task) => $transport->send(new Messenger\Envelope(new Task($task))));
    exit;
}

function handle(Task $message): void
{
    if (!run($message->task)) {
        throw new Messenger\Exception\RecoverableMessageHandlingException('the worker is shutting down');
    }
}

$handlers = new Messenger\Handler\HandlersLocator([Task::class => ['handle']]);
$bus = new Messenger\MessageBus([new Messenger\Middleware\HandleMessageMiddleware($handlers)]);
$events = new EventDispatcher;
$events->addSubscriber(new Messenger\EventListener\DispatchPcntlSignalListener);
$events->addSubscriber(new Messenger\EventListener\StopWorkerOnSigtermSignalListener);
$events->addSubscriber(new Messenger\EventListener\SendFailedMessageForRetryListener(
    new Locator($transport),
    new Locator(new Messenger\Retry\MultiplierRetryStrategy),
));
(new Messenger\Worker(['async' => $transport], $bus, $events))->run();
