package io.mirrorctl.core.array.internal.member;

import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.filled;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.AsyncBatchDisk;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests that members read the data of a write from one shared copy, however late they process the
 * write.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedWriteBufferTest {
  private static final int BLOCK = 4096;

  private final AlignedBuffers pool = new AlignedBuffers(1 << 20);

  /** A disk that reads the buffer of a write only when the test lets the write proceed. */
  private static final class HungDisk extends ForwardingDevice {
    private final BlockingQueue<Runnable> writes = new LinkedBlockingQueue<>();
    private volatile boolean hangs;

    private HungDisk(BlockDevice disk) {
      super(disk);
    }

    @Override
    public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
      if (!hangs || !transfer.isWrite()) {
        return false;
      }
      batch.onSubmit(() ->
          writes.add(() -> {
            try {
              write(offset, buffer, WriteOption.NONE);
            } catch (IOException e) {
              throw new AssertionError(e);
            }
            transfer.ended(Transfer.Outcome.DONE);
          }));
      return true;
    }
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 1})
  void anAbandonedDiskStillSeesTheDataThatItWasSent(int hungIndex) throws Exception {
    List<SimDisk> disks = disks(2);
    createArray(BitmapKind.INTERNAL, disks);
    List<BlockDevice> devices = new ArrayList<>();
    for (SimDisk disk : disks) {
      devices.add(new AsyncBatchDisk(disk, Runnable::run));
    }
    SimDisk late = disks.get(hungIndex);
    var hung = new HungDisk(late);
    devices.set(hungIndex, hung);
    ArrayOptions longTimeout = ArrayOptions.DEFAULT.withDiskTimeout(Duration.ofHours(1));
    try (LocalMirror mirror = ArrayRig.assemble(longTimeout, devices)) {
      write(mirror, 0, 1, BLOCK); // The chunk's bit is set from now on.
      hung.hangs = true;
      Batch batch = Batch.withoutFiles();
      BlockingQueue<Transfer.Outcome> outcomes = new LinkedBlockingQueue<>();
      ByteBuffer request = filled(2, BLOCK);
      assertThat(mirror.device().start(batch, 0, request, Transfer.write(false, outcomes::add)))
          .isTrue();
      batch.submit();
      Runnable sent = hung.writes.take();
      assertThat(outcomes).isEmpty();
      mirror.array().members().fail(late.name());
      assertThat(outcomes.take()).isEqualTo(Transfer.Outcome.DONE);

      request.put(0, bytes(3, BLOCK)); // The client reuses its buffer.
      for (int i = 1; i < 20; i++) {
        write(mirror, (long) i * BLOCK, 10 + i, BLOCK);
      }
      sent.run();
      assertThat(late.peek(dataStart(late), BLOCK)).isEqualTo(bytes(2, BLOCK));
    }
  }

  @Test
  void requestsShareACopyThatIsKeptUntilTheLastCompletes() {
    ByteBuffer request = filled(5, 3 * BLOCK).position(BLOCK).limit(2 * BLOCK);
    var sent = new SharedWriteBuffer(request, pool);
    ByteBuffer first = sent.acquire();
    ByteBuffer second = sent.acquire();
    first.put(0, (byte) 7);
    assertThat(second.get(0)).isEqualTo((byte) 7);
    assertThat(second.remaining()).isEqualTo(BLOCK);

    sent.release();
    assertThat(pool.idleBytes()).isZero();
    ByteBuffer third = sent.acquire();
    sent.release();
    assertThat(pool.idleBytes()).isZero();
    assertThat(third.get(0)).isEqualTo((byte) 7);
    sent.release();
    assertThat(pool.idleBytes()).isEqualTo(BLOCK);
    assertThatIllegalStateException().isThrownBy(sent::release);

    assertThat(sent.acquire()).as("a new copy").isEqualTo(filled(5, BLOCK));
    assertThat(request.position()).isEqualTo(BLOCK);
  }
}
