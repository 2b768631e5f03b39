<?php
// usage: client.php publish QUEUE COUNT | consume QUEUE COUNT SECONDS | check QUEUE   (see ../client_languages.py)

declare(strict_types=1);

require_once 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Connection\AbstractConnection;
use PhpAmqpLib\Connection\AMQPConnectionConfig;
use PhpAmqpLib\Connection\AMQPConnectionFactory;
use PhpAmqpLib\Exception\AMQPIOException;
use PhpAmqpLib\Exception\AMQPProtocolChannelException;
use PhpAmqpLib\Exception\AMQPRuntimeException;
use PhpAmqpLib\Exception\AMQPTimeoutException;
use PhpAmqpLib\Message\AMQPMessage;
use PhpAmqpLib\Wire\AMQPDecimal;
use PhpAmqpLib\Wire\AMQPTable;

class NotAsExpected extends Exception
{
}

function connect(int $heartbeat = 0): AbstractConnection
{
    $url = parse_url(getenv('AMQP_URL'));
    $config = new AMQPConnectionConfig();
    $config->setHost($url['host']);
    $config->setPort($url['port']);
    $config->setUser($url['user']);
    $config->setPassword($url['pass']);
    $config->setHeartbeat($heartbeat);
    if ($url['scheme'] === 'amqps') {
        $config->setIsSecure(true);
        $config->setNetworkProtocol('ssl'); // else it speaks in the plain
        $config->setSslCaCert(getenv('AMQP_CA'));
    }
    return AMQPConnectionFactory::create($config);
}

function publish(string $queue, int $count): void
{
    $connection = connect();
    $channel = $connection->channel();
    $channel->queue_declare($queue, false, true, false, false);
    $channel->confirm_select();
    $refused = 0;
    $channel->set_nack_handler(function () use (&$refused): void {
        $refused++;
    });
    for ($number = 0; $number < $count; $number++) {
        $properties = ['delivery_mode' => AMQPMessage::DELIVERY_MODE_PERSISTENT];
        $channel->basic_publish(new AMQPMessage((string) $number, $properties), '', $queue);
    }
    $channel->wait_for_pending_acks(30);
    if ($refused > 0) {
        throw new NotAsExpected("$refused messages were refused");
    }
    echo "confirmed $count\n";
    $connection->close();
}

// A connection that is lost is opened anew; what was not acknowledged on the old one comes again.
function consume(string $queue, int $count, int $seconds): void
{
    $due = 0;
    $deadline = microtime(true) + $seconds;
    $take = function (AMQPMessage $message) use (&$due, &$deadline, $seconds): void {
        $message->ack();
        $number = (int) $message->getBody();
        if ($message->isRedelivered() && $number < $due) {
            return;
        }
        if ($number !== $due) {
            throw new NotAsExpected("message $number came where $due was due");
        }
        $due++;
        $deadline = microtime(true) + $seconds;
        if ($due % 100 === 0) {
            echo "received $due\n";
        }
    };
    while ($due < $count) {
        try {
            $connection = connect(1);
            $channel = $connection->channel();
            $channel->queue_declare($queue, false, true, false, false);
            $channel->basic_qos(0, 50, false);
            $channel->basic_consume($queue, '', false, false, false, false, $take);
            while ($due < $count) {
                try {
                    $channel->wait(null, false, 0.5);
                } catch (AMQPTimeoutException $nothing) {
                    if (microtime(true) > $deadline) {
                        throw new NotAsExpected("only $due of $count messages came");
                    }
                    $connection->checkHeartBeat(); // nothing else sends any meanwhile
                }
            }
            $connection->close();
        } catch (AMQPRuntimeException | AMQPIOException $lost) {
            echo 'lost the connection: ', $lost->getMessage(), "\n";
            if (microtime(true) > $deadline) {
                throw $lost;
            }
            usleep(100000);
        }
    }
}

function check(string $queue): void
{
    $connection = connect();
    $channel = $connection->channel();
    $channel->queue_declare($queue, false, true, false, false);

    $values = ['text' => 'Grüße', 'int' => -70000, 'long' => 5000000000, 'yes' => true, 'no' => false, 'nothing' => null,
        'decimal' => new AMQPDecimal(12345, 2), 'list' => [1, 'two', [3]], 'time' => new DateTime('@1700000000'),
        'table' => ['a' => ['b' => 'deep']]];
    $headers = new AMQPTable($values);
    // PHP has one type for texts and bytes.
    $headers->set('bytes', "\0\xff", AMQPTable::T_BYTES);
    $channel->basic_publish(new AMQPMessage('', ['application_headers' => $headers]), '', $queue);
    $back = $channel->basic_get($queue, true)->get('application_headers')->getNativeData();
    if ($back != $headers->getNativeData()) {
        throw new NotAsExpected('the headers came back as ' . var_export($back, true));
    }

    $returned = null;
    $channel->set_return_listener(function (int $code, string $text, $exchange, $key, AMQPMessage $message) use (&$returned): void {
        $returned = [$code, $message->getBody()];
    });
    $channel->basic_publish(new AMQPMessage('lost'), '', "$queue that is not there", true);
    $channel->wait(null, false, 10);
    if ($returned !== [312, 'lost']) {
        throw new NotAsExpected('returned was ' . var_export($returned, true));
    }

    try {
        $connection->channel()->queue_declare($queue, false, false, false, false);
        throw new NotAsExpected('a queue was declared again with other arguments');
    } catch (AMQPProtocolChannelException $refusal) {
        if ($refusal->amqp_reply_code !== 406) {
            throw $refusal;
        }
    }
    $channel->queue_declare($queue, true); // the connection and its other channels live on
    $connection->close();
}

[, $command, $queue] = $argv;
$command($queue, ...array_map('intval', array_slice($argv, 3)));
