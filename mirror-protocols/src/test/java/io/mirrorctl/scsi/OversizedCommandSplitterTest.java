package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.NexusSession;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Random;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.LockSupport;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class OversizedCommandSplitterTest {
  private static final int PIECE = OversizedCommandSplitter.PIECE_BYTES;

  /** The number of blocks in 17 MiB. */
  private static final int BLOCKS = 17 << 11;

  private static final String RANGE = "0000000000000003 00008800 00 00";

  private static final String OVERLAPPING = "2a 00 00008802 00 0001 00";

  /** A caller that has no time to wait for other commands. */
  private static final ScsiCommand.Caller NO_WAIT_CALLER =
      new ScsiCommand.Caller() {
        @Override
        public boolean mayBegin() {
          return true;
        }

        @Override
        public long remainingValidityNanos() {
          return Long.MAX_VALUE;
        }

        @Override
        public long maxWaitNanos() {
          return 0;
        }

        @Override
        public void onEnded(@Nullable ScsiResult result) {
          throw new AssertionError("executed commands end by returning");
        }
      };

  private final MemoryDisk disk = new MemoryDisk(18 << 20);
  private final ScsiTarget target = Initiator.targetOf(disk, 512);
  private final Initiator initiator = new Initiator(target, 1);
  private final Initiator other = new Initiator(target, 2);

  private static byte[] random() {
    byte[] data = new byte[BLOCKS * 512];
    new Random(7).nextBytes(data);
    return data;
  }

  @Tag("slow")
  @ParameterizedTest
  @CsvSource({
    "2a 08 00000003 00 8800 00, 28 00 00000003 00 8800 00, 2f 02 00000003 00 8800 00",
    "aa 08 00000003 00008800 00 00, a8 00 00000003 00008800 00 00, af 02 00000003 00008800 00 00",
    "8a 08 0000000000000003 00008800 00 00, 88 00 0000000000000003 00008800 00 00, 8f 02 0000000000000003 00008800 00 00",
    "8e 02 0000000000000003 00008800 00 00, 88 10 0000000000000003 00008800 00 00, 8f 02 0000000000000003 00008800 00 00"
  })
  void commandsOfAnyLengthAreExecuted(String write, String read, String verify) {
    byte[] data = random();
    assertThat(initiator.take(write).dataOutLength()).isEqualTo(data.length);
    assertThat(initiator.take(write).pieceLength()).isEqualTo(PIECE);

    assertThat(Initiator.outcome(initiator.run(write, data))).isEqualTo("GOOD");

    assertThat(disk.takeCalls())
        .filteredOn(call -> call.startsWith("write"))
        .hasSize(data.length >> 16)
        .allMatch(call -> call.endsWith("durable"));
    assertThat(Arrays.copyOfRange(disk.content(), 3 * 512, 3 * 512 + data.length)).isEqualTo(data);
    assertThat(initiator.take(read).dataInLength()).isEqualTo(data.length);
    assertThat(initiator.read(read)).isEqualTo(data);
    assertThat(Initiator.outcome(initiator.run(verify, data))).isEqualTo("GOOD");
    data[data.length - 1]++;
    assertThat(Initiator.outcome(initiator.run(verify, data))).isEqualTo("e/1d00");
  }

  @Test
  void anInvalidCommandIsRefusedImmediately() {
    assertThat(initiator.details("88 00 0000000000000801 00008800 00 00")).isEqualTo("5/2100");
    assertThat(initiator.details("88 20 " + RANGE)).isEqualTo("5/2400 in byte 1 bit 5");
    disk.fail(3 + PIECE / 512 + 5, IoFailure.MEDIUM);
    assertThat(Initiator.details(initiator.run("8a 00 " + RANGE, random())))
        .isEqualTo("3/0c00 at " + (3 + PIECE / 512 + 5));
    assertThat(isBlocked(OVERLAPPING)).isFalse();
  }

  /** A master that only records the commands that it receives. */
  private static final class Master implements LunMasterCommandForwarder {
    private final List<String> commands = new ArrayList<>();
    private Runnable next = () -> {};

    @Override
    public boolean start(Batch batch, ForwardedCommand forwarded) {
      return false;
    }

    @Override
    public ScsiResult execute(ForwardedCommand forwarded) {
      int data = forwarded.data() == null ? forwarded.dataInLength() : forwarded.data().remaining();
      commands.add("%s %d".formatted(HexFormat.of().formatHex(forwarded.cdb()), data >> 20));
      Runnable now = next;
      next = () -> {};
      now.run();
      return forwarded.dataInLength() == 0
          ? ScsiResult.GOOD
          : ScsiResult.ofPooled(AlignedBuffers.shared().acquire(forwarded.dataInLength()));
    }

    @Override
    public void onEnded(NexusSession session) {}
  }

  private static ScsiTarget forwardingTo(Master master) {
    var heads =
        new TwoHeads(AccessState.NON_OPTIMIZED, 2) {
          @Override
          public LunMasterCommandForwarder masterForwarder() {
            return master;
          }
        };
    return Initiator.targetOf(new MemoryDisk(18 << 20), heads, Env.system());
  }

  /** A master of an earlier release refuses more than 16 MiB. */
  @Test
  void theMasterReceivesOnlyPieces() {
    var master = new Master();
    var by = new Initiator(forwardingTo(master), 1, 2);
    master.commands.clear();

    assertThat(Initiator.outcome(by.run("aa 08 00000003 00008800 00 00", random())))
        .isEqualTo("GOOD");
    assertThat(by.read("28 00 00000003 00 8800 00")).hasSize(BLOCKS * 512);

    assertThat(master.commands)
        .containsExactly(
            "8a080000000000000003000020000000 4",
            "8a080000000000002003000020000000 4",
            "8a080000000000004003000020000000 4",
            "8a080000000000006003000020000000 4",
            "8a080000000000008003000008000000 1",
            "88000000000000000003000020000000 4",
            "88000000000000002003000020000000 4",
            "88000000000000004003000020000000 4",
            "88000000000000006003000020000000 4",
            "88000000000000008003000008000000 1");
  }

  /** This head cannot know when the master starts a forwarded write. */
  @Test
  void aLongWriteWaitsForWritesForwardedToTheMaster() {
    var master = new Master();
    ScsiTarget target = forwardingTo(master);
    var by = new Initiator(target, 1, 2);
    var longer = new Initiator(target, 2, 2).take("8a 00 " + RANGE);
    ByteBuffer data = ByteBuffer.allocate(PIECE);
    master.next = () -> assertThat(longer.execute(data, NO_WAIT_CALLER)).isNull();

    assertThat(Initiator.outcome(by.run(OVERLAPPING, new byte[512]))).isEqualTo("GOOD");

    assertThat(Initiator.outcome(requireNonNull(longer.execute(data, NO_WAIT_CALLER))))
        .isEqualTo("GOOD");
    assertThat(by.take(OVERLAPPING).execute(ByteBuffer.allocate(512), NO_WAIT_CALLER)).isNull();
  }

  /** Starts a long write, and returns its remainder. */
  private ScsiCommand begin() {
    ScsiCommand write = initiator.take("8a 00 " + RANGE);
    assertThat(outcome(write)).isEqualTo("GOOD");
    return requireNonNull(write.remainder());
  }

  private static String outcome(ScsiCommand command) {
    ByteBuffer data = AlignedBuffers.shared().acquire((int) Math.max(512, command.pieceLength()));
    try {
      return Initiator.outcome(requireNonNull(command.execute(data, Initiator.UNTIMED_CALLER)));
    } finally {
      AlignedBuffers.shared().release(data);
    }
  }

  /** Returns whether a command of the other initiator would have to wait. */
  private boolean isBlocked(String cdb) {
    ScsiCommand command = other.take(cdb);
    ByteBuffer data = ByteBuffer.allocate((int) command.dataOutLength());
    return command.execute(data, NO_WAIT_CALLER) == null;
  }

  /** Returns whether an UNMAP whose second descriptor names the given blocks would have to wait. */
  private boolean isUnmapBlocked(long first, int blocks) {
    ByteBuffer list = ByteBuffer.allocate(40).putShort(0, (short) 38).putShort(2, (short) 32);
    list.putLong(8, 0x8900).putInt(16, 1).putLong(24, first).putInt(32, blocks);
    return other.take("42 00 00000000 00 0028 00").execute(list, NO_WAIT_CALLER) == null;
  }

  /** Otherwise, consecutive long writes could starve the waiting write. */
  @Test
  void aWriteThatWaitsComesBeforeTheNextLongOne() throws Exception {
    ScsiCommand rest = begin();
    var waits = new FutureTask<>(() -> Initiator.outcome(other.run(OVERLAPPING, new byte[512])));
    Thread thread = Thread.ofPlatform().start(waits);
    await().until(() -> LockSupport.getBlocker(thread) instanceof Condition);
    ScsiCommand next = initiator.take("8a 00 " + RANGE);

    synchronized (
        disk) { // Holding the lock keeps the waiting write from completing in the meantime.
      assertThat(rest.abort()).isTrue();
      assertThat(next.execute(ByteBuffer.allocate(PIECE), NO_WAIT_CALLER)).isNull();
    }

    assertThat(waits.get()).isEqualTo("GOOD");
    assertThat(outcome(next)).isEqualTo("GOOD");
  }

  @Test
  void onlyOverlappingWritesWait() {
    ScsiCommand rest = begin();

    assertThat(isBlocked(OVERLAPPING)).isTrue();
    assertThat(isBlocked("41 00 00008000 00 0000 00")).as("WRITE SAME up to the end").isTrue();
    assertThat(isUnmapBlocked(0x8802, 1)).as("UNMAP of the ranges in its parameter list").isTrue();
    assertThat(isUnmapBlocked(0, 4)).isTrue();
    assertThat(isUnmapBlocked(0, 3)).isFalse();
    assertThat(isUnmapBlocked(0x8803, 1)).isFalse();
    assertThat(isBlocked("8a 00 0000000000000002 00008800 00 00")).as("another long one").isTrue();
    assertThat(isBlocked("2a 00 00000000 00 0003 00")).isFalse();
    assertThat(isBlocked("2a 00 00008803 00 0001 00")).isFalse();
    assertThat(isBlocked("28 00 00000003 00 0001 00")).as("READ").isFalse();

    for (ScsiCommand next = rest; next != null; next = next.remainder()) {
      assertThat(isBlocked(OVERLAPPING)).isTrue();
      assertThat(outcome(next)).isEqualTo("GOOD");
    }
    assertThat(isBlocked(OVERLAPPING)).isFalse();
  }

  @Test
  void aReservationEndsTheCommandBetweenPiecesButUnitAttentionsDoNot() {
    ScsiCommand rest = begin();
    byte[] key = new byte[24];
    key[15] = 7;
    assertThat(Initiator.outcome(other.run("5f 00 00 0000 00000018 00", key))).isEqualTo("GOOD");
    for (String protect : List.of("08", "00")) {
      byte[] settings =
          HexFormat.of().parseHex("00000000" + "0a0a2210" + protect + "40000000fa0000");
      assertThat(Initiator.outcome(other.run("15 10 0000 10 00", settings))).isEqualTo("GOOD");
    }

    assertThat(outcome(rest)).isEqualTo("GOOD");
    assertThat(initiator.outcome("00 00000000 00")).as("what is new").isEqualTo("6/2a01");

    byte[] reserve = new byte[24];
    reserve[7] = 7;
    assertThat(Initiator.outcome(other.run("5f 01 01 0000 00000018 00", reserve)))
        .isEqualTo("GOOD");
    assertThat(outcome(requireNonNull(rest.remainder()))).isEqualTo("RESERVATION_CONFLICT");
    assertThat(isBlocked(OVERLAPPING)).isFalse();
  }

  @Test
  void anAbortUnblocksWaitingCommands() throws Exception {
    ScsiCommand rest = begin();
    assertThat(rest.abort()).isTrue();
    assertThat(isBlocked(OVERLAPPING)).isFalse();
    assertThat(outcome(rest)).isEqualTo("UNANSWERED");

    ScsiCommand reset = begin();
    other.nexus().reset(0).orElseThrow().await();
    other.drainAttentions(target);
    assertThat(isBlocked(OVERLAPPING)).isFalse();
    assertThat(outcome(reset)).isEqualTo("TASK_ABORTED");
  }
}
