package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.SplittableRandom;

/**
 * A test driver that repeatedly kills the node of one array while clients write, and verifies the
 * remaining data after each kill.
 */
final class CrashRounds {
  /** The node's option with which only flushes and FUA make writes durable. */
  static final String WRITE_CACHE = "--write-cache=on";

  private static final int PIECE = 1 << 20;

  private final Path directory;
  private final CrashMembers members;
  private final CrashClients clients;
  private final SplittableRandom random;
  private WriteLedger ledger;
  private long differences;
  private long dirtyChunks;
  private long durableWrites;

  CrashRounds(Path directory, CrashMembers members, CrashClients clients, long seed) {
    this.directory = directory;
    this.members = members;
    this.clients = clients;
    this.random = new SplittableRandom(seed);
  }

  /** Returns the number of sectors in which the members differed after the kills. */
  long differences() {
    return differences;
  }

  /** Returns the number of bits that were set on the first member after the kills. */
  long dirtyChunks() {
    return dirtyChunks;
  }

  /** Returns the number of writes that had to survive, summed over all kills. */
  long durableWrites() {
    return durableWrites;
  }

  /** Runs the rounds and then stops the node cleanly. */
  void run(int rounds, String... options) throws IOException, InterruptedException {
    try (ServedArray array = ServedArray.start(directory, members.disks(), options)) {
      clients.onNodeStarted(array);
      ledger =
          new WriteLedger(
              onConnection(array, RawDisk::size), List.of(options).contains(WRITE_CACHE));
      for (int round = 1; round <= rounds; round++) {
        killWhileWriting(array, round == rounds && durableWrites == 0);
        assertBitmapCoversDifferences();
        array.node().restart();
        assertDurableWritesSurvive(array);
      }
      awaitResyncAndVerify(array);
      assertThat(array.node().terminate()).as("exit status after SIGTERM").isZero();
    }
    members.inspect(devices -> {
      MemberAudit audit = MemberAudit.of(devices);
      assertThat(audit.differences()).as("sectors that differ after a clean stop").isEmpty();
      for (int member = 0; member < devices.size(); member++) {
        assertThat(audit.dirtyChunks(member)).as("bits after a clean stop").isZero();
        assertThat(audit.superblock(member).resyncOffset()).isEqualTo(Superblock.MAX_SECTOR);
      }
    });
  }

  /**
   * Kills the node at a random moment.
   *
   * @param awaitDurable whether to wait for a durable write first, so that even a run with few
   *     rounds verifies one
   */
  private void killWhileWriting(ServedArray array, boolean awaitDurable)
      throws IOException, InterruptedException {
    try (CrashWriters writers =
        CrashWriters.start(clients.connect(array), ledger, random.split())) {
      if (awaitDurable) {
        ledger.awaitDurableWrite(TestTimeout.AFTER);
      }
      // Long delays reach the clearing of bits. Short delays interrupt the resync from the previous
      // round.
      Thread.sleep(random.nextInt(5) == 0 ? 3500 + random.nextInt(1500) : 20 + random.nextInt(700));
      array.node().kill();
      writers.join();
    }
    members.simulateCrash(random);
    durableWrites += ledger.durableWrites();
  }

  private void assertBitmapCoversDifferences() throws IOException {
    members.inspect(devices -> {
      MemberAudit audit = MemberAudit.of(devices);
      List<Long> differing = audit.differences();
      differences += differing.size();
      dirtyChunks += audit.dirtyChunks(0);
      assertThat(audit.missedByTheBitmap(differing))
          .as("chunks that differ after the kill, and would not be resynced")
          .isEmpty();
    });
  }

  private void assertDurableWritesSurvive(ServedArray array)
      throws IOException, InterruptedException {
    long[] found = onConnection(array, CrashRounds::contents);
    assertThat(ledger.violations(found)).as("broken promises after the kill").isEmpty();
    assertThat(onConnection(array, RawDisk::flush)).as("result of a flush").isZero();
    ledger.resetBaseline(found);
    clients.onNodeStarted(array);
    if (random.nextInt(3) > 0) {
      awaitResyncAndVerify(array);
    }
  }

  /**
   * Waits for the resync to finish, and verifies that it changed no data that a client has read and
   * that the members are identical.
   */
  private void awaitResyncAndVerify(ServedArray array) throws IOException, InterruptedException {
    array.awaitIdle();
    assertThat(ledger.violations(onConnection(array, CrashRounds::contents)))
        .as("what the resync has changed")
        .isEmpty();
    members.inspect(devices ->
        assertThat(MemberAudit.of(devices).differences())
            .as("sectors that differ after the resync")
            .isEmpty());
  }

  private interface Request<T> {
    T send(RawDisk connection) throws IOException;
  }

  /** Runs a request on a client connection. */
  private <T> T onConnection(ServedArray array, Request<T> request) throws IOException {
    List<RawDisk> connections = clients.connect(array);
    try {
      return request.send(connections.getFirst());
    } finally {
      for (RawDisk connection : connections) {
        connection.close();
      }
    }
  }

  /** Returns the write that each sector of the array holds. */
  static long[] contents(ServedArray array) throws IOException {
    try (RawNbd connection = array.connect()) {
      return contents(connection);
    }
  }

  /** Returns the write that each sector holds, as read through the given connection. */
  static long[] contents(RawDisk connection) throws IOException {
    int perPiece = PIECE / WriteLedger.SECTOR;
    long[] contents = new long[(int) (connection.size() / WriteLedger.SECTOR)];
    for (int at = 0; at < contents.length; at += perPiece) {
      byte[] piece = new byte[Math.min(perPiece, contents.length - at) * WriteLedger.SECTOR];
      assertThat(connection.read((long) at * WriteLedger.SECTOR, piece)).isZero();
      long[] part = WriteLedger.contents(piece, at);
      System.arraycopy(part, 0, contents, at, part.length);
    }
    return contents;
  }
}
