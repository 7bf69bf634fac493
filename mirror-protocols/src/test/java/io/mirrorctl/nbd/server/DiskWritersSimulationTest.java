package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.DiskClientIdentity;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.TreeMap;
import java.util.UUID;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * A simulation of standalone hosts that compete for one array whose members are on disk servers.
 * The hosts randomly start the array, write, fail members, leave and die. No acknowledged write may
 * be lost. If one of the servers' rules is removed, the simulation must detect a lost write.
 */
@Timeout(TestTimeout.SECONDS)
class DiskWritersSimulationTest {
  private static final int RUNS = 200;
  private static final int STEPS = 60;
  private static final int HOSTS = 3;
  private static final int BLOCKS = 3;
  private static final int BLOCK = 4096;

  /** The rules that a server enforces. */
  private enum Rules {
    ALL,
    /** Planted bug: any number of clients may write concurrently. */
    NO_RULE,
    /**
     * Planted bug: a dead client's connection counts as closed although its last write is still in
     * flight.
     */
    OVER_WHEN_THE_CLIENT_IS,
    /**
     * Planted bug: a client that lost its connections may continue, even if another client has
     * written since.
     */
    BACK_AS_IF_NOTHING_WAS
  }

  @Test
  void noAcknowledgedWriteIsLost() throws Exception {
    for (long seed : Seeds.of(RUNS).toArray()) {
      assertThat(new Run(seed, Rules.ALL).lost()).as("seed %d", seed).isEmpty();
    }
  }

  /** In this run, a disconnected host dies during a write after another host has taken over. */
  @Test
  void aDisconnectedHostsLastWriteDoesNotReachTheDisks() throws Exception {
    assertThat(new Run(184914452, Rules.ALL).lost()).isEmpty();
  }

  @Tag("slow")
  @Test
  void aWriteIsLostIfSeveralMayWrite() throws Exception {
    assertThat(findsLostWrite(Rules.NO_RULE)).isTrue();
  }

  @Tag("slow")
  @Test
  void aWriteIsLostIfADeadClientsLastWriteIsNotAwaited() throws Exception {
    assertThat(findsLostWrite(Rules.OVER_WHEN_THE_CLIENT_IS)).isTrue();
  }

  @Tag("slow")
  @Test
  void aWriteIsLostIfADisconnectedClientMayContinue() throws Exception {
    assertThat(findsLostWrite(Rules.BACK_AS_IF_NOTHING_WAS)).isTrue();
  }

  private static boolean findsLostWrite(Rules rules) throws Exception {
    for (int seed = 0; seed < RUNS; seed++) {
      if (new Run(seed, rules).lost().isPresent()) {
        return true;
      }
    }
    return false;
  }

  /** A simulated disk server: a disk and the clients that have it open. */
  private static final class Server {
    private final SimDisk disk;
    private final Rules rules;
    private final DiskClientRegistry<Connection> users = new DiskClientRegistry<>();

    Server(String name, Rules rules) {
      this.disk = new SimDisk(name, 8 << 20);
      this.rules = rules;
    }

    Optional<Connection> open(DiskClientIdentity.Standalone client) {
      var connection = new Connection(this, client);
      return admits(connection, client) ? Optional.of(connection) : Optional.empty();
    }

    synchronized boolean admits(Connection connection, DiskClientIdentity.Standalone client) {
      boolean refused =
          !users.conflictingWriters(client).isEmpty()
              || (rules != Rules.BACK_AS_IF_NOTHING_WAS
                  && users.interveningWriter(client).isPresent());
      if (refused && rules != Rules.NO_RULE) {
        return false;
      }
      users.add(connection, client, true);
      return true;
    }

    synchronized void ended(Connection connection) {
      users.remove(connection);
    }
  }

  /**
   * A client's end of a connection. When the client dies, its last write may still be in flight.
   */
  private static final class Connection implements BlockDevice {
    private final Server server;
    private final DiskClientIdentity.Standalone client;
    private boolean dead;
    private boolean lost;
    private Optional<Runnable> last = Optional.empty();

    Connection(Server server, DiskClientIdentity.Standalone client) {
      this.server = server;
      this.client = client;
    }

    /** Simulates a brief network failure. The next request opens a new connection. */
    synchronized void lose() {
      lost = true;
      server.ended(this);
    }

    synchronized void die() {
      dead = true;
    }

    /**
     * Lets the server detect that the connection has ended, and completes all of its disk requests.
     */
    synchronized void settle() {
      last.ifPresent(Runnable::run);
      last = Optional.empty();
      server.ended(this);
    }

    private synchronized void checkAlive() throws IOException {
      if (dead) {
        throw new DeviceException(IoFailure.GONE, "the client is dead");
      }
      if (!connect()) {
        throw new DeviceException(IoFailure.GONE, "the server refuses the new connection");
      }
    }

    /** Reconnects if the connection was lost. Returns whether requests can reach the server. */
    private synchronized boolean connect() {
      lost = lost && !server.admits(this, client.asReconnecting());
      return !lost;
    }

    @Override
    public synchronized void write(long offset, ByteBuffer from, Set<WriteOption> options)
        throws IOException {
      if (dead && last.isEmpty() && connect()) {
        byte[] data = new byte[from.remaining()];
        from.get(data);
        last = Optional.of(() -> server.disk.corrupt(offset, data));
      }
      checkAlive();
      server.disk.write(offset, from, options);
    }

    @Override
    public synchronized void read(long offset, ByteBuffer into) throws IOException {
      checkAlive();
      server.disk.read(offset, into);
    }

    @Override
    public synchronized void flush() throws IOException {
      checkAlive();
      server.disk.flush();
    }

    @Override
    public synchronized void discard(long offset, long length, Set<WriteOption> options)
        throws IOException {
      checkAlive();
      server.disk.discard(offset, length, options);
    }

    @Override
    public synchronized void writeZeroes(long offset, long length, Set<WriteOption> options)
        throws IOException {
      checkAlive();
      server.disk.writeZeroes(offset, length, options);
    }

    @Override
    public String name() {
      return server.disk.name();
    }

    @Override
    public long sizeBytes() {
      return server.disk.sizeBytes();
    }

    @Override
    public BlockSizes blockSizes() {
      return server.disk.blockSizes();
    }

    @Override
    public Set<DeviceFeature> features() {
      return server.disk.features();
    }

    @Override
    public void close() {
      if (!dead) {
        server.ended(this);
      }
    }
  }

  /** One host, which may or may not be using the array. */
  private static final class Host {
    private List<Connection> connections = List.of();
    private Optional<MirrorArray> array = Optional.empty();
  }

  private static final class Run {
    private final SplittableRandom random;
    private final Rules rules;
    private final List<Server> servers;
    private final List<Host> hosts = IntStream.range(0, HOSTS).mapToObj(_ -> new Host()).toList();
    private final List<Connection> ending = new ArrayList<>();

    /**
     * The values that a read of each block may return: the last acknowledged value, and the values
     * of writes that were started later.
     */
    private final TreeMap<Integer, Set<Integer>> allowed = new TreeMap<>();

    private int written;

    Run(long seed, Rules rules) throws IOException {
      this.random = new SplittableRandom(seed);
      this.rules = rules;
      this.servers = List.of(new Server("a", rules), new Server("b", rules));
      ArrayCreation.plan(
              new ArrayCreation.Request(
                  "host:m",
                  servers.stream().map(server -> server.disk).toList(),
                  List.of(),
                  List.of(),
                  BitmapKind.INTERNAL,
                  1,
                  "",
                  0,
                  0,
                  true,
                  false,
                  false),
              Env.system())
          .write();
      IntStream.range(0, BLOCKS).forEach(block -> allowed.put(block, new HashSet<>(Set.of(0))));
    }

    /** Returns a description of the first lost write, or empty if no write was lost. */
    Optional<String> lost() throws IOException {
      try {
        for (int step = 0; step < STEPS; step++) {
          Optional<String> found = step(hosts.get(random.nextInt(HOSTS)));
          if (found.isPresent()) {
            return found;
          }
        }
        return Optional.empty();
      } finally {
        for (Host host : hosts) {
          close(host);
        }
      }
    }

    private Optional<String> step(Host host) throws IOException {
      if (host.array.isEmpty()) {
        if (!ending.isEmpty() && random.nextBoolean()) {
          ending.remove(random.nextInt(ending.size())).settle();
        } else {
          start(host);
        }
        return Optional.empty();
      }
      MirrorArray array = host.array.get();
      int block = random.nextInt(BLOCKS);
      switch (random.nextInt(13)) {
        case 0 -> close(host);
        case 1 -> {
          host.connections.forEach(Connection::die);
          write(array, block); // This write is in flight when the host dies.
          forget(host);
        }
        case 2 -> failOne(array);
        case 3, 4, 5, 6 -> write(array, block);
        case 7 -> host.connections.forEach(Connection::lose);
        default -> {
          return read(array, block);
        }
      }
      return Optional.empty();
    }

    private void start(Host host) throws IOException {
      var client =
          new DiskClientIdentity.Standalone(new UUID(1, random.nextLong()), true, false, "host");
      List<Connection> opened = new ArrayList<>();
      for (Server server : servers) {
        server.open(client).ifPresent(opened::add);
      }
      if (opened.size() < servers.size()) {
        opened.forEach(Connection::close);
        return;
      }
      try {
        host.array =
            Optional.of(
                MirrorArray.assemble(
                    "m", opened, ArrayOptions.DEFAULT, ClusterPort.singleNode(), Env.system()));
        host.connections = opened;
      } catch (IOException e) {
        assertThat(rules).as(e.getMessage()).isNotEqualTo(Rules.ALL);
      }
    }

    private void write(MirrorArray array, int block) {
      int value = ++written;
      allowed.get(block).add(value);
      ByteBuffer data = ByteBuffer.allocate(BLOCK).putInt(0, value);
      try {
        array.device().write((long) block * BLOCK, data);
        array.device().flush();
        allowed.put(block, new HashSet<>(Set.of(value)));
      } catch (IOException e) {
        // The outcome of the write is unknown.
      }
    }

    private Optional<String> read(MirrorArray array, int block) {
      ByteBuffer into = ByteBuffer.allocate(BLOCK);
      try {
        array.device().read((long) block * BLOCK, into);
      } catch (IOException e) {
        return Optional.empty();
      }
      int value = into.getInt(0);
      return allowed.get(block).contains(value)
          ? Optional.empty()
          : Optional.of("%d in block %d, not %s".formatted(value, block, allowed.get(block)));
    }

    private static void failOne(MirrorArray array) {
      List<String> inSync =
          array.status().members().stream()
              .filter(member -> member.state() instanceof MemberState.InSync)
              .map(member -> member.disk())
              .toList();
      if (inSync.size() > 1) {
        try {
          array.members().fail(inSync.getLast());
        } catch (IOException e) {
          // Another host is now using the disks.
        }
      }
    }

    /** Kills a host without notifying its servers. */
    private void forget(Host host) {
      for (Connection connection : host.connections) {
        ending.add(connection);
        if (rules == Rules.OVER_WHEN_THE_CLIENT_IS) {
          connection.server.ended(connection);
        }
      }
      close(host);
    }

    private static void close(Host host) {
      try {
        if (host.array.isPresent()) {
          host.array.get().close();
        }
      } catch (IOException e) {
        // A dead host cannot close its disks cleanly.
      }
      host.array = Optional.empty();
      host.connections = List.of();
    }
  }
}
