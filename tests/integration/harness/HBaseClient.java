// SPDX-License-Identifier: Apache-2.0
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.*;
import org.apache.hadoop.hbase.util.Bytes;

/** The client of hbase.py. Its argument is "create", "regions" or "traffic". */
public class HBaseClient {
	static final TableName TABLE = TableName.valueOf("rows");
	static final byte[] FAMILY = Bytes.toBytes("f");
	/** The first letter of a row selects its region. */
	static final List<String> PREFIXES = List.of("a", "b", "c", "d", "e", "f");

	public static void main(String[] arguments) {
		try (var connection = ConnectionFactory.createConnection()) {
			switch (arguments[0]) {
			case "create" -> createTable(connection.getAdmin());
			case "regions" -> printServers(connection.getRegionLocator(TABLE));
			case "traffic" -> runTraffic(connection.getTable(TABLE));
			default -> throw new IllegalArgumentException(arguments[0]);
			}
		} catch (Exception error) {
			error.printStackTrace(System.out);
			System.exit(1);
		}
	}

	/** Also turns the balancer off, as the recipe assumes. */
	static void createTable(Admin admin) throws Exception {
		var table = TableDescriptorBuilder.newBuilder(TABLE).setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY));
		admin.createTable(table.build(), PREFIXES.stream().skip(1).map(Bytes::toBytes).toArray(byte[][]::new));
		admin.balancerSwitch(false, true);
	}

	static void printServers(RegionLocator locator) throws Exception {
		for (var prefix : PREFIXES)
			System.out.println(locator.getRegionLocation(Bytes.toBytes(prefix)).getHostname());
	}

	/** Writes a row to each region, again and again until standard input ends, and then reads all rows back. */
	static void runTraffic(Table table) throws Exception {
		var end = CompletableFuture.runAsync(() -> new java.util.Scanner(System.in).hasNext());
		int rounds = 0;
		System.out.println("connected");
		do {
			for (var prefix : PREFIXES)
				table.put(new Put(Bytes.toBytes(prefix + rounds)).addColumn(FAMILY, FAMILY, FAMILY));
			rounds++;
			Thread.sleep(500);
		} while (!end.isDone());
		for (int round = 0; round < rounds; round++)
			for (var prefix : PREFIXES)
				if (!table.exists(new Get(Bytes.toBytes(prefix + round))))
					throw new IllegalStateException("row " + prefix + round + " is lost");
		System.out.println(rounds * PREFIXES.size() + " rows written and read");
	}
}
