package io.mirrorctl.core.block;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;

class WriteThroughDeviceTest {
  private static final int BLOCK = 4096;

  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final SteppedDevice stepped = new SteppedDevice();
  private final BlockDevice device = new WriteThroughDevice(stepped, Env.system());

  /** A device whose asynchronous writes take effect and complete when the test says so. */
  private final class SteppedDevice extends ForwardingDevice {
    final Queue<Runnable> started = new ArrayDeque<>();
    volatile long losses;

    SteppedDevice() {
      super(disk);
    }

    @Override
    public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
      return transfer.mayBegin()
          && started.add(() -> {
            try {
              disk.write(
                  offset,
                  buffer,
                  transfer.isDurable() ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
              transfer.ended(Transfer.Outcome.DONE);
            } catch (IOException e) {
              transfer.ended(new Transfer.Failed((DeviceException) e));
            }
          });
    }

    @Override
    public boolean update(long offset, int length, Update update, Set<WriteOption> options)
        throws IOException {
      ByteBuffer data = ByteBuffer.wrap(disk.peek(offset, length));
      boolean changed = update.apply(data);
      if (changed) {
        disk.write(offset, data.clear(), options);
      }
      return changed;
    }

    void completeNext() {
      started.remove().run();
    }

    @Override
    public long losses() {
      return losses;
    }
  }

  private CompletableFuture<Transfer.Outcome> start(int block, ByteBuffer data) {
    var outcome = new CompletableFuture<Transfer.Outcome>();
    Transfer write = Transfer.write(false, outcome::complete);
    assertThat(device.start(Batch.withoutFiles(), (long) block * BLOCK, data, write)).isTrue();
    return outcome.orTimeout(TestTimeout.AFTER.toMillis(), MILLISECONDS);
  }

  private CompletableFuture<Transfer.Outcome> start(int block) {
    return start(block, data());
  }

  private static ByteBuffer data() {
    return ByteBuffer.allocate(BLOCK).put(0, (byte) 1);
  }

  /** Starts a write that stays in flight, so that later writes are not alone. */
  private void keepBusy() {
    var _ = start(100);
    stepped.started.clear();
  }

  private void onFlush(SimDisk.Hook hook) {
    disk.setHook(operation -> {
      if (operation.kind() == SimOperation.Kind.FLUSH) {
        hook.before(operation);
      }
    });
  }

  private void failFlushes() {
    onFlush(_ -> {
      throw new DeviceException(IoFailure.VOLATILE_LOSS, "the cache is lost");
    });
  }

  private void assertEveryChangeIsDurable() throws IOException {
    ByteBuffer data = data();
    device.write(0, data);
    assertThat(data.hasRemaining()).isFalse();
    assertThat(disk.unflushedSectors()).as("unflushed sectors of a write").isZero();
    assertThat(
            device.update(0, BLOCK, old -> old.put(0, (byte) 2).hasRemaining(), WriteOption.NONE))
        .isTrue();
    assertThat(disk.unflushedSectors()).as("unflushed sectors of an update").isZero();
    device.writeZeroes(0, BLOCK, WriteOption.NONE);
    assertThat(disk.unflushedSectors()).as("unflushed sectors of zeroes").isZero();
    device.write(0, data());
    device.discard(0, BLOCK, WriteOption.NONE);
    assertThat(disk.unflushedSectors()).as("unflushed sectors of a discard").isZero();
  }

  @Test
  void everyChangeIsDurableAloneAndBesideOthers() throws IOException {
    assertEveryChangeIsDurable();
    keepBusy();
    assertEveryChangeIsDurable();
  }

  @Test
  void aChangeIsRepeatedDurablyIfItsFlushFails() throws IOException {
    keepBusy();
    failFlushes();
    assertEveryChangeIsDurable();
  }

  @Test
  void aChangeFailsIfItsRepetitionFailsToo() {
    keepBusy();
    disk.setHook(operation -> {
      if (operation.kind() == SimOperation.Kind.FLUSH || !operation.options().isEmpty()) {
        throw new DeviceException(IoFailure.MEDIUM, "nothing reaches the medium");
      }
    });
    assertThatThrownBy(() -> device.write(0, data())).hasMessage("nothing reaches the medium");
  }

  @Test
  void aWriteThatIsAloneNeedsNoFlush() throws IOException {
    for (int block = 0; block < 2; block++) {
      var outcome = start(block);
      stepped.completeNext();
      assertThat(outcome.join()).isEqualTo(Transfer.Outcome.DONE);
      device.write(8 * BLOCK, data());
    }
    assertThat(disk.unflushedSectors()).isZero();
    assertThat(disk.count(SimOperation.Kind.FLUSH)).isZero();
  }

  @Test
  void theWritesThatCompleteDuringAFlushShareTheNextOne() {
    var begun = new Semaphore(0);
    var allowed = new Semaphore(0);
    onFlush(_ -> {
      begun.release();
      allowed.acquireUninterruptibly();
    });
    keepBusy();
    var first = start(0);
    stepped.completeNext();
    begun.acquireUninterruptibly();
    List<CompletableFuture<Transfer.Outcome>> others = new ArrayList<>();
    for (int block = 1; block < 32; block++) {
      others.add(start(block));
      stepped.completeNext();
    }
    assertThat(first).as("a write before its flush").isNotDone();

    allowed.release();
    assertThat(first.join()).isEqualTo(Transfer.Outcome.DONE);
    begun.acquireUninterruptibly();
    assertThat(others)
        .as("the writes that the flush may have missed")
        .noneMatch(CompletableFuture::isDone);

    allowed.release();
    assertThat(others).allMatch(write -> write.join().equals(Transfer.Outcome.DONE));
    assertThat(disk.count(SimOperation.Kind.FLUSH)).isEqualTo(2);
    assertThat(disk.unflushedSectors()).isZero();
  }

  @Test
  void aWriteIsUnfinishedIfItsFlushFails() {
    keepBusy();
    failFlushes();
    ByteBuffer data = data();
    var outcome = start(0, data);
    stepped.completeNext();
    assertThat(outcome.join())
        .as("a write whose flush failed")
        .isEqualTo(Transfer.Outcome.UNFINISHED);
    assertThat(data.remaining()).as("the data for the repetition").isEqualTo(BLOCK);
  }

  @Test
  void aWriteIsUnfinishedIfAnotherUserWasToldOfALoss() {
    keepBusy();
    var outcome = start(0);
    stepped.losses = 1;
    stepped.completeNext();
    assertThat(outcome.join())
        .as("a write that may be lost")
        .isEqualTo(Transfer.Outcome.UNFINISHED);

    var later = start(1);
    stepped.completeNext();
    assertThat(later.join()).isEqualTo(Transfer.Outcome.DONE);
  }

  @Test
  void aWriteOfAClientThatHasLeftDoesNotBegin() {
    var abandoned =
        new Transfer.Write(false) {
          @Override
          public boolean mayBegin() {
            return false;
          }

          @Override
          public void ended(Outcome outcome) {}
        };
    assertThat(device.start(Batch.withoutFiles(), 0, data(), abandoned)).isFalse();
  }
}
