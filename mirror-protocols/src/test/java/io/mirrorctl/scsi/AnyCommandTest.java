package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Tests the properties that hold for every command, regardless of its CDB and the amount of data
 * that comes with it.
 */
@Tag("slow")
class AnyCommandTest {
  private static final int BLOCKS = 64;
  private static final int BLOCK = 512;
  private static final int ROUNDS = 50;
  private static final PortGroups HEADS = new TwoHeads(AccessState.NON_OPTIMIZED);

  static List<ScsiCommandDefinition> commands() {
    return OpcodeTable.ALL;
  }

  @ParameterizedTest
  @MethodSource("commands")
  void changesOnlyTheAddressedBlocksAndLeaksNoBuffer(ScsiCommandDefinition row) {
    var random = new Random(row.code() << 5 | row.serviceAction());
    for (int i = 0; i < ROUNDS; i++) {
      check(cdb(row, random), random.nextInt(8) * BLOCK + random.nextInt(4) / 3 * 100);
    }
  }

  /**
   * Returns a random CDB for a command. Most of the CDBs are valid and address the first blocks.
   */
  private static byte[] cdb(ScsiCommandDefinition row, Random random) {
    byte[] cdb = new byte[16];
    random.nextBytes(cdb);
    boolean right = random.nextInt(8) > 0;
    for (int i = 1; right && i < row.length(); i++) {
      cdb[i] &= (byte) row.usage().u8(i);
    }
    cdb[0] = (byte) row.code();
    if (row.hasServiceAction()) {
      cdb[1] = (byte) (right ? (cdb[1] & ~0x1f) | row.serviceAction() : cdb[1]);
    }
    // Use small numbers in the fields where most commands have their address and length.
    if (row.length() > 6 && random.nextInt(8) > 0) {
      Arrays.fill(cdb, 2, row.length() - 2, (byte) 0);
      cdb[row.length() == 16 ? 9 : 5] = (byte) random.nextInt(BLOCKS);
      cdb[row.length() == 10 ? 8 : row.length() - 3] = (byte) random.nextInt(8);
    }
    return cdb;
  }

  /** Sends a command to a unit of 64 blocks, both synchronously and asynchronously. */
  static void check(byte[] cdb, int dataBytes) {
    check(cdb, dataBytes, false); // The first run fills the buffer pool.
    long idle = AlignedBuffers.shared().idleBytes();
    check(cdb, dataBytes, false);
    assertThat(AlignedBuffers.shared().idleBytes()).isEqualTo(idle);
    check(cdb, dataBytes, true);
    assertThat(AlignedBuffers.shared().idleBytes()).isEqualTo(idle);
  }

  private static void check(byte[] cdb, int dataBytes, boolean starts) {
    var disk = new MemoryDisk(BLOCKS * BLOCK);
    disk.acceptsAsync = starts;
    var initiator = new Initiator(Initiator.targetOf(disk, HEADS, Env.system()), 1);
    var task = (ScsiTaskDispatcher) initiator.nexus().accept(0, cdb);
    ByteBuffer data = null;
    if (task.dataOutLength() > 0) {
      data = AlignedBuffers.shared().acquire((int) Math.clamp(dataBytes, 1, task.dataOutLength()));
      for (int i = 0; i < data.limit(); i++) {
        data.put(i, (byte) (i / BLOCK + 1));
      }
    }

    ScsiResult result = run(task, data, disk);

    assertThat(Initiator.outcome(result)).isNotEqualTo("4/4400").isNotEqualTo("UNANSWERED");
    byte[] returned = Initiator.bytes(result);
    assertThat((long) returned.length).isLessThanOrEqualTo(Math.max(task.dataInLength(), 4096));
    checkChanges(task.task(), disk.content(), data, result);
    if (data != null) {
      AlignedBuffers.shared().release(data);
    }
  }

  private static ScsiResult run(ScsiCommand task, @Nullable ByteBuffer data, MemoryDisk disk) {
    var results = new ArrayList<ScsiResult>();
    var caller =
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
            return Long.MAX_VALUE;
          }

          @Override
          public void onEnded(@Nullable ScsiResult result) {
            results.add(result);
          }
        };
    Batch batch = Batch.withoutFiles();
    if (task.start(batch, data, caller)) {
      batch.submit();
      assertThat(disk.finish()).isOne();
      assertThat(results).hasSize(1);
      return results.get(0);
    }
    ScsiResult result = task.execute(data, caller);
    assertThat(results).isEmpty();
    return result;
  }

  private static void checkChanges(
      ScsiTask task, byte[] content, @Nullable ByteBuffer data, ScsiResult result) {
    boolean changed = task.definition().access().writes() && result.status() == ScsiStatus.GOOD;
    if (changed && task.definition().layout() == CdbLayout.NONE) {
      return; // The parameter list determines which blocks the command changes.
    }
    int from = changed ? (int) task.firstBlock() * BLOCK : 0;
    int to = changed ? from + (int) task.blocks() * BLOCK : 0;
    if (changed && task.blocks() == 0 && WriteSame.COMMANDS.contains(task.definition())) {
      to = content.length; // The command writes everything up to the last block.
    }
    for (int i = 0; i < content.length; i++) {
      if (content[i] != 0 && (i < from || i >= to)) {
        throw new AssertionError("%s has changed byte %d".formatted(task, i));
      }
    }
    if (changed && data != null && ReadWriteCommands.COMMANDS.contains(task.definition())) {
      assertThat(ByteBuffer.wrap(content, from, data.limit())).isEqualTo(data.rewind());
    }
  }
}
