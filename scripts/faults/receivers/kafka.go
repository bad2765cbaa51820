package receivers

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka is an emulated Kafka broker. It keeps acknowledged messages even if its process is killed.
type Kafka struct {
	emulator
	Inbox
	address  string
	consumed int64 // number of messages read so far
}

// KafkaSubcommand is the subcommand that runs this program as a Kafka emulator. If it is the first
// argument, the main function must call RunKafka.
const KafkaSubcommand = "kafka-imitation"

// NewKafka returns a Kafka emulator that has not been started.
func NewKafka(dir, port string) (*Kafka, error) {
	address := "127.0.0.1:" + port
	i, err := newEmulator(dir, address, KafkaSubcommand, port)
	return &Kafka{emulator: i, address: address}, err
}

// RunKafka runs the Kafka emulator until the process is killed.
func RunKafka(args []string) error {
	port, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	return runEmulator(args[0], func() (func(Mode), error) {
		cluster, err := kfake.NewCluster(kfake.Ports(port), kfake.NumBrokers(1), kfake.SeedTopics(1, Topic), kfake.DataDir(filepath.Join(args[0], "data")), kfake.SyncWrites())
		var fault *kfake.FaultHandle
		return func(w Mode) {
			if fault != nil {
				fault.Remove()
				fault = nil
			}
			if why := map[Mode]*kerr.Error{Full: kerr.KafkaStorageError, Rejecting: kerr.TopicAuthorizationFailed}[w]; why != nil {
				fault = cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: why, Count: -1})
			}
		}, err
	})
}

// Missing implements Receiver.
func (k *Kafka) Missing(ctx context.Context, changesByKey map[string][]Change) ([]Change, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	c, err := kgo.NewClient(kgo.SeedBrokers(k.address), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{Topic: {0: kgo.NewOffset().At(k.consumed)}}))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	end, err := k.endOffset(ctx, c)
	for err == nil && k.consumed < end {
		fetched := c.PollFetches(ctx)
		err = fetched.Err()
		fetched.EachRecord(func(r *kgo.Record) {
			if err == nil {
				err = k.AddMessage(r.Value)
				k.consumed = r.Offset + 1
			}
		})
	}
	if err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	return k.Inbox.Missing(changesByKey), nil
}

// endOffset returns the offset after the last message.
func (k *Kafka) endOffset(ctx context.Context, c *kgo.Client) (int64, error) {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = -1
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic, topic.Partitions = Topic, []kmsg.ListOffsetsRequestTopicPartition{partition}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{topic}
	answer, err := req.RequestWith(ctx, c)
	if err != nil {
		return 0, err
	}
	one := answer.Topics[0].Partitions[0]
	return one.Offset, kerr.ErrorForCode(one.ErrorCode)
}
