// SPDX-License-Identifier: Apache-2.0
/*
 * Benchmarks Curator's DistributedQueue with one producer and several consumers, each with its own client. Prints
 * complete cycles per second. The first third of the time is warm-up for the JIT compiler.
 *
 * usage: CuratorQueue SERVERS SECONDS BYTES CONSUMERS AHEAD [lock]
 *
 * At most AHEAD items wait in the queue. "lock" enables lockPath.
 */
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.queue.DistributedQueue;
import org.apache.curator.framework.recipes.queue.QueueBuilder;
import org.apache.curator.framework.recipes.queue.QueueConsumer;
import org.apache.curator.framework.recipes.queue.QueueSerializer;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryOneTime;

public class CuratorQueue {
	static final String ROOT = "/peers-curator";
	static final AtomicLong taken = new AtomicLong();
	static volatile boolean over;

	static class Bytes implements QueueSerializer<byte[]> {
		public byte[] serialize(byte[] item) {
			return item;
		}

		public byte[] deserialize(byte[] bytes) {
			return bytes;
		}
	}

	static class Consumer implements QueueConsumer<byte[]> {
		private final Semaphore room;

		Consumer(Semaphore room) {
			this.room = room;
		}

		public void consumeMessage(byte[] item) {
			taken.incrementAndGet();
			room.release();
		}

		public void stateChanged(CuratorFramework client, ConnectionState state) {
		}
	}

	static CuratorFramework connect(String servers) {
		CuratorFramework client = CuratorFrameworkFactory.newClient(servers, new RetryOneTime(100));

		client.start();
		return client;
	}

	static DistributedQueue<byte[]> open(CuratorFramework client, Consumer consumer, boolean lock) throws Exception {
		QueueBuilder<byte[]> builder = QueueBuilder.builder(client, consumer, new Bytes(), ROOT + "/queue");

		if (lock)
			builder.lockPath(ROOT + "/locks");
		DistributedQueue<byte[]> queue = builder.buildQueue();
		queue.start();
		return queue;
	}

	static void produce(DistributedQueue<byte[]> queue, int bytes, Semaphore room) {
		try {
			while (!over) {
				room.acquire();
				queue.put(new byte[bytes]);	/* in the background: it does not wait for the answer */
			}
		} catch (Exception wrong) {
			wrong.printStackTrace();
			Runtime.getRuntime().halt(1);
		}
	}

	public static void main(String[] words) throws Exception {
		String servers = words[0];
		long ms = (long)(Double.parseDouble(words[1]) * 1000);
		int bytes = Integer.parseInt(words[2]), consumers = Integer.parseInt(words[3]);
		Semaphore room = new Semaphore(Integer.parseInt(words[4]));
		boolean lock = words.length > 5;

		for (int i = 0; i < consumers; i++)
			open(connect(servers), new Consumer(room), lock);
		CuratorFramework client = connect(servers);
		DistributedQueue<byte[]> queue = open(client, null, lock);
		Thread producer = new Thread(() -> produce(queue, bytes, room));
		producer.start();
		Thread.sleep(ms / 3);
		long before = taken.get(), begin = System.nanoTime();
		Thread.sleep(ms - ms / 3);
		System.out.println((taken.get() - before) * 1e9 / (System.nanoTime() - begin));
		System.out.flush();
		over = true;
		producer.join();
		queue.flushPuts(10, TimeUnit.SECONDS);
		while (client.checkExists().forPath(ROOT + "/queue").getNumChildren() > 0)
			Thread.sleep(10);
		Runtime.getRuntime().halt(0);
	}
}
