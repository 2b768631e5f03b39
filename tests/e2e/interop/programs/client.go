// usage: client publish QUEUE COUNT | consume QUEUE COUNT SECONDS | check QUEUE   (see ../client_languages.py)
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"reflect"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func connect(heartbeat time.Duration) (*amqp.Connection, error) {
	config := amqp.Config{Heartbeat: heartbeat}
	if file := os.Getenv("AMQP_CA"); file != "" {
		certificates, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		config.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLSClientConfig.RootCAs.AppendCertsFromPEM(certificates)
	}
	return amqp.DialConfig(os.Getenv("AMQP_URL"), config)
}

func open(heartbeat time.Duration, queue string) (*amqp.Connection, *amqp.Channel, error) {
	connection, err := connect(heartbeat)
	if err != nil {
		return nil, nil, err
	}
	channel, err := connection.Channel()
	if err == nil {
		_, err = channel.QueueDeclare(queue, true, false, false, false, nil)
	}
	return connection, channel, err
}

func publish(queue string, count int) error {
	connection, channel, err := open(time.Minute, queue)
	if err != nil {
		return err
	}
	if err := channel.Confirm(false); err != nil {
		return err
	}
	// Debian's version of the library registers a deferred confirmation after the publish, and so loses a quick one.
	confirms := channel.NotifyPublish(make(chan amqp.Confirmation, count))
	for number := 0; number < count; number++ {
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(number))}
		if err := channel.PublishWithContext(context.Background(), "", queue, false, false, message); err != nil {
			return err
		}
	}
	for number := 0; number < count; number++ {
		if !(<-confirms).Ack {
			return fmt.Errorf("message %d was refused", number)
		}
	}
	fmt.Println("confirmed", count)
	return connection.Close()
}

// consumer is what outlives a connection: the number of the message that is due.
type consumer struct {
	queue      string
	due, count int
	patience   time.Duration
	deadline   time.Time
}

var errFailed = errors.New("not what was expected")

// run takes messages until all have come (nil), something is wrong (errFailed), or the connection is lost.
func (c *consumer) run() error {
	connection, channel, err := open(time.Second, c.queue)
	if err != nil {
		return err
	}
	defer connection.Close()
	lost := channel.NotifyClose(make(chan *amqp.Error, 1))
	if err := channel.Qos(50, 0, false); err != nil {
		return err
	}
	deliveries, err := channel.Consume(c.queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for c.due < c.count {
		select {
		case delivery, open := <-deliveries:
			if !open {
				return fmt.Errorf("%v", <-lost)
			}
			if err := delivery.Ack(false); err != nil {
				return err
			}
			number, err := strconv.Atoi(string(delivery.Body))
			if delivery.Redelivered && number < c.due {
				continue
			}
			if err != nil || number != c.due {
				return fmt.Errorf("%w: message %s came where %d was due", errFailed, delivery.Body, c.due)
			}
			c.due++
			c.deadline = time.Now().Add(c.patience)
			if c.due%100 == 0 {
				fmt.Println("received", c.due)
			}
		case <-time.After(time.Until(c.deadline)):
			return fmt.Errorf("%w: only %d of %d messages came", errFailed, c.due, c.count)
		}
	}
	return nil
}

// consume opens a lost connection anew; what was not acknowledged on the old one comes again.
func consume(queue string, count, seconds int) error {
	patience := time.Duration(seconds) * time.Second
	c := consumer{queue: queue, count: count, patience: patience, deadline: time.Now().Add(patience)}
	for {
		err := c.run()
		if err == nil || errors.Is(err, errFailed) || time.Now().After(c.deadline) {
			return err
		}
		fmt.Println("lost the connection:", err)
		time.Sleep(100 * time.Millisecond)
	}
}

func check(queue string) error {
	connection, channel, err := open(time.Minute, queue)
	if err != nil {
		return err
	}
	background := context.Background()

	headers := amqp.Table{"text": "Grüße", "bytes": []byte{0, 255}, "octet": byte(200), "byte": int8(-7), "short": int16(-300),
		"int": int32(-70000), "long": int64(5_000_000_000), "float": float32(0.5), "fraction": 0.1, "yes": true, "no": false,
		"nothing": nil, "decimal": amqp.Decimal{Scale: 2, Value: 12345}, "list": []interface{}{int32(1), "two"},
		"time": time.Unix(1_700_000_000, 0), "table": amqp.Table{"a": amqp.Table{"b": "deep"}}}
	if err := channel.PublishWithContext(background, "", queue, false, false, amqp.Publishing{Headers: headers}); err != nil {
		return err
	}
	message, _, err := channel.Get(queue, true)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(message.Headers, headers) {
		return fmt.Errorf("the headers %v came back as %v", headers, message.Headers)
	}

	returns := channel.NotifyReturn(make(chan amqp.Return, 1))
	lost := amqp.Publishing{Body: []byte("lost")}
	if err := channel.PublishWithContext(background, "", queue+" that is not there", true, false, lost); err != nil {
		return err
	}
	select {
	case returned := <-returns:
		if returned.ReplyCode != amqp.NoRoute || string(returned.Body) != "lost" {
			return fmt.Errorf("returned was %v", returned)
		}
	case <-time.After(10 * time.Second):
		return errors.New("a message for no queue was not returned")
	}

	other, err := connection.Channel()
	if err != nil {
		return err
	}
	_, err = other.QueueDeclare(queue, false, false, false, false, nil)
	var refusal *amqp.Error
	if !errors.As(err, &refusal) || refusal.Code != amqp.PreconditionFailed {
		return fmt.Errorf("a queue was declared again with other arguments, and the answer was: %v", err)
	}
	// The connection and its other channels live on.
	if _, err := channel.QueueInspect(queue); err != nil {
		return err
	}
	return connection.Close()
}

func main() {
	var numbers [2]int
	for at, argument := range os.Args[3:] {
		numbers[at], _ = strconv.Atoi(argument)
	}
	var err error
	switch queue := os.Args[2]; os.Args[1] {
	case "publish":
		err = publish(queue, numbers[0])
	case "consume":
		err = consume(queue, numbers[0], numbers[1])
	case "check":
		err = check(queue)
	default:
		err = errors.New("unknown command")
	}
	if err != nil {
		log.Fatal(err)
	}
}
