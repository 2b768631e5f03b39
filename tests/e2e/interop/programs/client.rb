# usage: client.rb publish QUEUE COUNT | consume QUEUE COUNT SECONDS | check QUEUE   (see ../client_languages.py)
require 'bigdecimal'
require 'bunny'
require 'timeout'

def connect(**options)
  options.update(tls_ca_certificates: [ENV['AMQP_CA']], verify_peer: true) if ENV['AMQP_CA']
  Bunny.new(ENV.fetch('AMQP_URL'), log_file: $stderr, **options).start
end

def publish(queue, count)
  connection = connect
  channel = connection.create_channel
  channel.queue(queue, durable: true)
  channel.confirm_select
  count.times { |number| channel.default_exchange.publish(number.to_s, routing_key: queue, persistent: true) }
  abort "#{channel.nacked_set.size} messages were refused" unless channel.wait_for_confirms
  puts "confirmed #{count}"
  connection.close
end

# Bunny opens a lost connection anew, with its channels and consumers; what was not acknowledged comes again.
def consume(queue, count, seconds)
  lost = -> { puts 'lost the connection' }
  connection = connect(heartbeat: 1, network_recovery_interval: 0.1, recovery_attempt_started: lost)
  channel = connection.create_channel
  channel.prefetch(50)
  came = Queue.new
  channel.queue(queue, durable: true).subscribe(manual_ack: true) do |delivery, _properties, body|
    channel.ack(delivery.delivery_tag)
    came << [Integer(body), delivery.redelivered?]
  end
  due = 0
  while due < count
    number, again = Timeout.timeout(seconds) { came.pop }
    next if again && number < due

    abort "message #{number} came where #{due} was due" if number != due
    due += 1
    puts "received #{due}" if (due % 100).zero?
  end
  connection.close
rescue Timeout::Error
  abort "only #{due} of #{count} messages came"
end

def check(queue)
  connection = connect
  channel = connection.create_channel
  durable = channel.queue(queue, durable: true)

  # Texts come back as octets.
  headers = { 'text' => 'Grüße'.b, 'int' => -70_000, 'long' => 5_000_000_000, 'fraction' => 0.1, 'yes' => true, 'no' => false,
              'nothing' => nil, 'list' => [1, 'two', [3]], 'time' => Time.at(1_700_000_000),
              'table' => { 'a' => { 'b' => 'deep' } } }
  durable.publish('with headers', headers: headers)
  _delivery, properties, _body = durable.pop
  abort "the headers #{headers} came back as #{properties.headers}" if properties.headers != headers

  returned = Queue.new
  exchange = channel.default_exchange
  exchange.on_return { |reason, _properties, body| returned << [reason.reply_code, body] }
  exchange.publish('lost', routing_key: "#{queue} that is not there", mandatory: true)
  answer = Timeout.timeout(10) { returned.pop }
  abort "returned was #{answer}" if answer != [312, 'lost']

  begin
    connection.create_channel.queue(queue, durable: false)
    abort 'a queue was declared again with other arguments'
  rescue Bunny::PreconditionFailed => e
    raise if e.channel_close.reply_code != 406
  end
  channel.queue(queue, passive: true) # the connection and its other channels live on
  connection.close
end

$stdout.sync = true
command, queue, *numbers = ARGV
send(command, queue, *numbers.map(&:to_i))
