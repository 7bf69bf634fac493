package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.primitives.Bytes;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.ha.link.TestHead;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests a unit with two heads, where the first head executes the commands that the second head
 * receives.
 */
class ProxiedCommandsTest {
  private static final int BLOCK = 512;
  private static final String WRITE_ONE = "2a 00 00000005 00 0001 00";
  private static final String READ_ONE = "28 00 00000005 00 0001 00";

  @TempDir static Path dir;
  private static Certificates certificates;

  private final MemoryDisk disk = new MemoryDisk(4 << 20);

  /** The second head's disk, which is unused because that head cannot reach the real disk. */
  private final MemoryDisk unusedDisk = new MemoryDisk(4 << 20);

  /** The state that both heads share, as in a cluster. */
  private final LunRecordAccessor state = Initiator.newState();

  private TestHead first;
  private TestHead second;
  private TcpProxy wire;
  private ScsiTarget master;
  private ScsiCommandForwarder toSlave;
  private ScsiTarget slave;
  private Initiator atMaster;
  private Initiator atSlave;

  @BeforeAll
  static void makeCertificates() throws Exception {
    certificates = new Certificates(dir, "n1");
    certificates.sign("n1", "ec", "DNS:n1");
    certificates.sign("n2", "ec", "DNS:n2");
  }

  @BeforeEach
  void start() throws IOException {
    unusedDisk.unavailableReason = IoFailure.GONE;
    master = new ScsiTarget("iqn.2026-01.test:disks", 1);
    slave = new ScsiTarget("iqn.2026-01.test:disks", 2);
    toSlave = new ScsiCommandForwarder(_ -> Optional.of(master), StallTolerantClock.env());
    var toMaster = new ScsiCommandForwarder(_ -> Optional.of(slave), StallTolerantClock.env());
    master.map(0, unit(disk, 1, toSlave));
    slave.map(0, unit(unusedDisk, 2, toMaster));
    first = new TestHead(1, certificates, toSlave);
    second = new TestHead(2, certificates, toMaster);
    wire = new TcpProxy(second.address().toString());
    second.setPeer(first);
    first.setPeer(second, (Endpoint.Tcp) Endpoint.parse(wire.connectString()));
    await().until(toMaster::isUp);
    await().until(toSlave::isUp);
    atMaster = new Initiator(master, 1);
    atSlave = new Initiator(slave, 2);
  }

  private LogicalUnit unit(BlockDevice disk, int own, ScsiCommandForwarder proxy) {
    var heads =
        new TwoHeads(AccessState.NON_OPTIMIZED, own) {
          @Override
          public LunMasterCommandForwarder masterForwarder() {
            return proxy;
          }
        };
    return new LogicalUnit(
        disk, Initiator.properties(BLOCK), state, heads, StallTolerantClock.env());
  }

  @AfterEach
  void close() throws IOException {
    assertThat(unusedDisk.takeCalls()).isEmpty();
    first.close();
    second.close();
    wire.close();
  }

  private static byte[] filled(int bytes, int with) {
    byte[] data = new byte[bytes];
    Arrays.fill(data, (byte) with);
    return data;
  }

  @Test
  void dataOfEachLengthIsTransferredInBothDirections() {
    for (int blocks : new int[] {1, 7, 128, 2049}) {
      String range = "00000003 00 %04x 00".formatted(blocks);
      byte[] data = filled(blocks * BLOCK, blocks);

      assertThat(Initiator.outcome(atSlave.run("2a 00 " + range, data))).isEqualTo("GOOD");

      assertThat(Initiator.bytes(atSlave.run("28 00 " + range))).isEqualTo(data);
      assertThat(Initiator.bytes(atMaster.run("28 00 " + range))).isEqualTo(data);
    }
  }

  /** A head with 2 GiB of memory accepts 2048 sessions. */
  @Tag("slow")
  @Test
  void theLinkStaysUpForManySessions() {
    List<Initiator> all =
        IntStream.range(3, 1100).parallel().mapToObj(i -> new Initiator(slave, i)).toList();
    assertThat(all.getLast().outcome(READ_ONE)).isEqualTo("GOOD");
    assertThat(first.isUp()).isTrue();
  }

  @Test
  void eachCommandHasTheSameResultAsAtTheMaster() {
    byte[] pair = Bytes.concat(filled(BLOCK, 0), filled(BLOCK, 9));
    for (String cdb :
        List.of(
            "00 00000000 00", // TEST UNIT READY
            "25 00 00000000 0000 00 00", // READ CAPACITY
            "9e 10 0000000000000000 00000020 00 00",
            "9e 12 0000000000000000 00001000 00 00", // GET LBA STATUS
            "28 00 ffffffff 00 0001 00", // out of range
            "35 00 00000000 00 0000 00", // SYNCHRONIZE CACHE
            "1b 00 00 00 00 00", // START STOP UNIT
            "89 00 0000000000000020 000000 01 00 00", // COMPARE AND WRITE
            "41 00 00000040 00 0004 00", // WRITE SAME
            "28 00 00000040 00 0004 00",
            "2f 00 00000040 00 0004 00", // VERIFY
            "12 01 83 00ff 00")) { // INQUIRY
      boolean compares = cdb.startsWith("89");
      ScsiResult there = atSlave.run(cdb, compares ? pair : filled(BLOCK, 4));
      ScsiResult here = atMaster.run(cdb, filled(compares ? 2 * BLOCK : BLOCK, compares ? 9 : 4));

      assertThat(Initiator.outcome(there)).as(cdb).isEqualTo(Initiator.outcome(here));
      if (!cdb.startsWith("12")) { // The INQUIRY response differs, because it names the port.
        assertThat(Initiator.bytes(there)).as(cdb).isEqualTo(Initiator.bytes(here));
      }
    }
  }

  @Test
  void theMasterCopiesAndReportsItsProgress() {
    assertThat(Initiator.outcome(atMaster.run(WRITE_ONE, filled(BLOCK, 6)))).isEqualTo("GOOD");
    byte[] list = ExtendedCopyTest.list(3, new long[] {1}, ExtendedCopyTest.segment(0, 0, 1, 5, 9));

    String copy = "83 00 0000000000000000 %08x 00 00".formatted(list.length);
    assertThat(Initiator.outcome(atSlave.run(copy, list))).isEqualTo("GOOD");

    assertThat(Initiator.bytes(atMaster.run("28 00 00000009 00 0001 00")))
        .isEqualTo(filled(BLOCK, 6));
    byte[] status = Initiator.bytes(atSlave.run("84 00 03 00000000000000 0000000c 00 00"));
    assertThat(status[4]).as("done").isEqualTo((byte) 1);
    assertThat(atMaster.details("84 00 03 00000000000000 0000000c 00 00"))
        .as("another session's")
        .isEqualTo("5/2400 in byte 2");
  }

  @Test
  void aReservationCountsForBothHeads() {
    byte[] register =
        HexFormat.of().parseHex("0000000000000000" + "0000000000000007" + "00".repeat(8));
    byte[] reserve = HexFormat.of().parseHex("0000000000000007" + "00".repeat(16));
    assertThat(Initiator.outcome(atMaster.run("5f 00 00 0000 00000018 00", register)))
        .isEqualTo("GOOD");
    assertThat(Initiator.outcome(atMaster.run("5f 01 03 0000 00000018 00", reserve)))
        .isEqualTo("GOOD");

    assertThat(Initiator.outcome(atSlave.run(WRITE_ONE, filled(BLOCK, 1))))
        .isEqualTo("RESERVATION_CONFLICT");
    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("RESERVATION_CONFLICT");

    assertThat(Initiator.outcome(atMaster.run("5f 03 00 0000 00000018 00", reserve)))
        .isEqualTo("GOOD");
    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("GOOD");
  }

  @Test
  void aUnitAttentionIsReportedOnce() throws Exception {
    atMaster.nexus().reset(0).orElseThrow().await();

    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("6/2903");
    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("GOOD");
  }

  /**
   * A caller that waits for its commands only for a limited time, measured from the first query.
   */
  private static final class ExpiringCaller implements ScsiCommand.Caller {
    private final Duration time;
    private Long firstQueryNanos;

    ExpiringCaller(Duration time) {
      this.time = time;
    }

    @Override
    public boolean mayBegin() {
      return remainingValidityNanos() > 0;
    }

    @Override
    public synchronized long remainingValidityNanos() {
      long now = StallTolerantClock.env().ticker().read(); // Use the same clock as the link.
      if (firstQueryNanos == null) {
        firstQueryNanos = now;
      }
      return firstQueryNanos + time.toNanos() - now;
    }

    @Override
    public long maxWaitNanos() {
      return Long.MAX_VALUE;
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      throw new AssertionError();
    }
  }

  private static <T extends @Nullable Object> CompletableFuture<T> begin(Callable<T> work) {
    var end = new CompletableFuture<T>();
    Thread.ofVirtual()
        .start(() -> {
          try {
            end.complete(work.call());
          } catch (Throwable e) {
            end.completeExceptionally(e);
          }
        });
    return end;
  }

  private CompletableFuture<@Nullable ScsiResult> begin(
      String cdb, byte[] data, ScsiCommand.Caller by) {
    ByteBuffer buffer = AlignedBuffers.shared().acquire(data.length).put(data).flip();
    ScsiCommand command = atSlave.take(cdb);
    return begin(() -> command.execute(buffer, by));
  }

  /** A caller that is notified when an asynchronous command ends. */
  private record AsyncCaller(ScsiCommand.Caller by, CompletableFuture<@Nullable ScsiResult> end)
      implements ScsiCommand.Caller {
    AsyncCaller(ScsiCommand.Caller by) {
      this(by, new CompletableFuture<>());
    }

    @Override
    public boolean mayBegin() {
      return by.mayBegin();
    }

    @Override
    public long remainingValidityNanos() {
      return by.remainingValidityNanos();
    }

    @Override
    public long maxWaitNanos() {
      return by.maxWaitNanos();
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      end.complete(result);
    }
  }

  private AsyncCaller start(String cdb, byte[] data, Batch batch, ScsiCommand.Caller by) {
    var started = new AsyncCaller(by);
    ScsiCommand command = atSlave.take(cdb);
    ByteBuffer sent =
        data.length == 0 ? null : AlignedBuffers.shared().acquire(data.length).put(data).flip();
    assertThat(command.start(batch, sent, started)).isTrue();
    return started;
  }

  @Test
  void batchedCommandsEndLikeOtherCommands() {
    Batch batch = Batch.withoutFiles();
    var ends = new ArrayList<AsyncCaller>();
    for (int block = 0; block < 100; block++) {
      String cdb = "2a 00 %08x 00 0001 00".formatted(block);
      ends.add(start(cdb, filled(BLOCK, block), batch, Initiator.UNTIMED_CALLER));
    }
    batch.submit();
    assertThat(ends).allMatch(one -> Initiator.outcome(one.end().join()).equals("GOOD"));

    ends.clear();
    for (int block = 0; block < 100; block++) {
      String cdb = "28 00 %08x 00 0001 00".formatted(block);
      ends.add(start(cdb, new byte[0], batch, Initiator.UNTIMED_CALLER));
    }
    batch.submit();
    for (int block = 0; block < 100; block++) {
      assertThat(Initiator.bytes(ends.get(block).end().join())).isEqualTo(filled(BLOCK, block));
    }
  }

  @Tag("slow")
  @Test
  void batchedCommandsEndWhenTheLinkBreaks() {
    wire.hold();
    Batch batch = Batch.withoutFiles();
    var expiring = new ExpiringCaller(Duration.ofSeconds(3));
    AsyncCaller write = start(WRITE_ONE, filled(BLOCK, 1), batch, expiring);
    AsyncCaller read = start(READ_ONE, new byte[0], batch, expiring);
    batch.submit();

    assertThat(Initiator.outcome(read.end().join())).isEqualTo("BUSY");
    assertThat(Initiator.outcome(write.end().join())).isEqualTo("BUSY");
    assertThat(expiring.mayBegin()).as("the master could still begin it").isFalse();
  }

  @Test
  void aWriteDelayedByTheLinkDoesNotOverwriteANewerWrite() {
    var expiring = new ExpiringCaller(Duration.ofMillis(700));
    wire.hold();
    CompletableFuture<@Nullable ScsiResult> old = begin(WRITE_ONE, filled(BLOCK, 1), expiring);
    await().until(() -> !expiring.mayBegin());

    assertThat(Initiator.outcome(atMaster.run(WRITE_ONE, filled(BLOCK, 2)))).isEqualTo("GOOD");
    wire.restore();

    ScsiResult end = old.join();
    assertThat(end == null || end.status() == ScsiStatus.BUSY).isTrue();
    assertThat(Initiator.bytes(atMaster.run(READ_ONE))).isEqualTo(filled(BLOCK, 2));
  }

  /**
   * The initiator is still connected, but may have abandoned the write and sent newer data through
   * the master.
   */
  @Test
  void aWriteThatHasWaitedTooLongDoesNotStart() {
    int places = 128;
    var waited = new AtomicBoolean();
    var asked = new AtomicBoolean();
    var caller =
        new ScsiCommand.Caller() {
          @Override
          public boolean mayBegin() {
            return true;
          }

          @Override
          public long remainingValidityNanos() {
            asked.set(true);
            return Long.MAX_VALUE;
          }

          @Override
          public long maxWaitNanos() {
            return waited.get() ? 0 : Long.MAX_VALUE;
          }

          @Override
          public void onEnded(@Nullable ScsiResult result) {
            throw new AssertionError();
          }
        };
    var reads = new ArrayList<CompletableFuture<@Nullable ScsiResult>>();
    CompletableFuture<@Nullable ScsiResult> old;
    synchronized (disk) {
      for (int i = 0; i < places; i++) {
        ScsiCommand read = atSlave.take(READ_ONE);
        reads.add(begin(() -> read.execute(null, Initiator.UNTIMED_CALLER)));
      }
      await().until(() -> first.receivedCount(2) >= places);
      old = begin(WRITE_ONE, filled(BLOCK, 1), caller);
      await().untilTrue(asked);
      waited.set(true);
    }

    assertThat(old.join()).isNull();
    assertThat(reads).allMatch(one -> Initiator.bytes(one.join())[0] == 0);
    assertThat(Initiator.bytes(atMaster.run(READ_ONE))).isEqualTo(filled(BLOCK, 0));
  }

  @Tag("slow")
  @Test
  void onlyRetryableCommandsAreRetriedAfterALinkFailure() {
    wire.hold(); // The outcome of the following commands is unknown.
    var write = begin(WRITE_ONE, filled(BLOCK, 1), new ExpiringCaller(Duration.ofSeconds(3)));
    var compare =
        begin(
            "89 00 0000000000000020 000000 01 00 00",
            filled(2 * BLOCK, 0),
            new ExpiringCaller(Duration.ofSeconds(3)));
    await().until(() -> !second.isUp());

    assertThat(Initiator.outcome(write.join())).isEqualTo("BUSY");
    assertThat(Initiator.outcome(compare.join())).isEqualTo("4/4400");
    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("BUSY");
    wire.restore();
    await().until(() -> atSlave.outcome(READ_ONE).equals("GOOD"));
  }

  @Test
  void aSizeChangeAtTheMasterIsReportedToAllInitiators() {
    disk.hidden = 1 << 20;
    var other = new Initiator(slave, 3);
    atSlave.drainAttentions(slave);
    assertThat(lastBlock(atSlave)).isEqualTo((3 << 20) / BLOCK - 1);

    disk.hidden = 0;
    assertThat(lastBlock(atSlave)).isEqualTo((4 << 20) / BLOCK - 1);

    assertThat(other.outcome(READ_ONE)).isEqualTo("6/2a09");
    assertThat(other.outcome(READ_ONE)).isEqualTo("GOOD");
    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("6/2a09");
    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("GOOD");
  }

  private static int lastBlock(Initiator by) {
    return ByteBuffer.wrap(Initiator.bytes(by.run("25 00 00000000 0000 00 00"))).getInt();
  }

  /**
   * After the change of the master, the second head may use the medium, and the first head must
   * not.
   */
  @Test
  void aLongCommandDoesNotContinueAtAFormerMaster() {
    byte[] secondIsMaster = {0, 0, 0, 0, 0, 0, 0, 2};
    var changes = new ArrayList<CompletableFuture<ScsiResult>>();
    var changing =
        new ForwardingDevice(disk) {
          @Override
          public void write(long offset, ByteBuffer from, Set<WriteOption> options)
              throws IOException {
            super.write(offset, from, options);
            if (changes.isEmpty()) {
              changes.add(
                  begin(() -> atSlave.run("a4 0a 00000000 00000008 00 00", secondIsMaster)));
              await().until(ProxiedCommandsTest.this::isRecordChanging);
            }
          }
        };
    master.map(0, unit(changing, 1, toSlave));
    var initiator = new Initiator(master, 1);

    ScsiResult end = initiator.run("41 00 00000000 00 0800 00", filled(BLOCK, 1)); // WRITE SAME

    assertThat(Initiator.outcome(changes.getFirst().join())).isEqualTo("GOOD");
    assertThat(Initiator.outcome(end)).isEqualTo("BUSY");
    assertThat(disk.takeCalls()).as("one piece").hasSize(1);
  }

  private boolean isRecordChanging() {
    boolean entered = state.tryEnter() != null;
    if (entered) {
      state.leave();
    }
    return !entered;
  }

  /**
   * Another head is about to become the master, so initiators that have only this path must not
   * fail.
   */
  @Test
  void aMasterThatHasJustLostTheArrayIsBusy() {
    disk.unavailableReason = IoFailure.GONE;
    assertThat(atMaster.outcome(READ_ONE)).isEqualTo("BUSY");
    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("BUSY");
    disk.unavailableReason = null;
    assertThat(atSlave.outcome(READ_ONE)).isEqualTo("GOOD");
  }

  @Test
  void anAbortReachesTheMaster() {
    ScsiCommand command = atSlave.take(READ_ONE);
    CompletableFuture<@Nullable ScsiResult> read;
    CompletableFuture<Boolean> abort;
    synchronized (disk) {
      read = begin(() -> command.execute(null, Initiator.UNTIMED_CALLER));
      await().until(() -> first.hasReceived(2));
      abort = begin(command::abort);
      await().until(() -> first.hasReceived(4));
    }

    assertThat(abort.join()).isTrue();
    assertThat(read.join()).isEqualTo(ScsiResult.UNANSWERED);
  }
}
