package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The contract tests for every device that supports {@link BlockDevice#update}. */
public abstract class UpdateContract extends BlockDeviceContract {
  private static final BlockDevice.Update FAIL_IF_CALLED =
      _ -> {
        throw new AssertionError("asked");
      };

  /**
   * The size in bytes of a counter in these tests, which is a whole block if the device requires
   * that.
   */
  private int cell;

  @BeforeEach
  void measure() {
    cell = Math.max(device().blockSizes().minimum(), Long.BYTES);
  }

  private static void increment(ByteBuffer contents) {
    contents.putLong(0, contents.getLong(0) + 1);
  }

  @Test
  void aRangeIsReplacedByTheResultOfTheUpdate() throws Exception {
    byte[] data = randomBytes(1, 5 * cell);
    write(0, data);
    boolean written =
        device()
            .update(
                cell,
                3 * cell,
                contents -> {
                  byte[] all = new byte[contents.remaining()];
                  contents.get(0, all);
                  assertSameBytes(all, Arrays.copyOfRange(data, cell, 4 * cell));
                  for (int i = 0; i < all.length; i++) {
                    contents.put(i, (byte) ~all[i]);
                  }
                  return true;
                },
                WriteOption.ONLY_DURABLE);
    assertThat(written).isTrue();
    for (int i = cell; i < 4 * cell; i++) {
      data[i] = (byte) ~data[i];
    }
    assertSameBytes(read(0, data.length), data);
  }

  @Test
  void aDeclinedUpdateWritesNothing() throws Exception {
    byte[] data = randomBytes(2, 3 * cell);
    write(0, data);
    boolean written =
        device()
            .update(
                cell,
                cell,
                contents -> {
                  contents.put(0, new byte[cell]);
                  return false;
                },
                WriteOption.NONE);
    assertThat(written).isFalse();
    assertThatThrownBy(() ->
            device()
                .update(
                    cell,
                    cell,
                    contents -> {
                      contents.put(0, new byte[cell]);
                      throw new IOException("changed my mind");
                    },
                    WriteOption.NONE))
        .hasMessage("changed my mind");
    assertSameBytes(read(0, data.length), data);
    write(cell, data); // The range is not locked.
  }

  @Test
  void theLongestUpdateIsServedAndInvalidOnesAreRefused() throws Exception {
    int longest = device().blockSizes().maximum() / 2;
    var updateLength = new AtomicInteger();
    boolean written =
        device()
            .update(
                cell,
                longest,
                contents -> {
                  updateLength.set(contents.remaining());
                  contents.put(longest - 1, (byte) 7);
                  return true;
                },
                WriteOption.NONE);
    assertThat(written).isTrue();
    assertThat(updateLength).hasValue(longest);
    assertThat(read(cell + longest - cell, cell)[cell - 1]).isEqualTo((byte) 7);

    long size = device().sizeBytes();
    assertUpdateRefused(0, longest + cell);
    assertUpdateRefused(size - cell, 2 * cell);
    assertUpdateRefused(-cell, cell);
    if (device().blockSizes().minimum() > 1) {
      assertUpdateRefused(1, cell);
      assertUpdateRefused(0, cell - 1);
    }
    assertThat(device().update(0, 0, FAIL_IF_CALLED, WriteOption.NONE)).isFalse();
  }

  private void assertUpdateRefused(long offset, int length) {
    assertFailsWith(
        IoFailure.INVALID, () -> device().update(offset, length, FAIL_IF_CALLED, WriteOption.NONE));
  }

  /**
   * Some threads each increment their own cell, in the same sectors as other threads' plain writes.
   * All threads increment the last cell, whose two halves are also written together and must never
   * be seen to differ.
   */
  @Test
  void noUpdateIsLostDuringAdjacentWrites() throws Exception {
    int threads = 6;
    int rounds = 60;
    long shared = (long) threads * cell;
    long pair = shared + cell;
    inParallel(
        threads,
        thread -> {
          var random = new Random(thread);
          long own = (long) thread * cell;
          for (int i = 1; i <= rounds; i++) {
            byte[] mine = randomBytes(i, cell);
            write(own, mine);
            update(shared, cell, UpdateContract::increment);
            if (random.nextInt(3) == 0) {
              byte[] both = new byte[2 * cell];
              ByteBuffer.wrap(both).putLong(0, i).putLong(cell, i);
              write(pair, both);
            } else {
              update(pair, 2 * cell, UpdateContract::incrementBoth);
            }
            assertSameBytes(read(own, cell), mine);
          }
          return null;
        });
    assertThat(ByteBuffer.wrap(read(shared, cell)).getLong()).isEqualTo((long) threads * rounds);
  }

  private static void incrementBoth(ByteBuffer contents) {
    int second = contents.capacity() / 2;
    assertThat(contents.getLong(0)).isEqualTo(contents.getLong(second));
    contents.putLong(0, contents.getLong(0) + 1).putLong(second, contents.getLong(second) + 1);
  }

  private void update(long offset, int length, Consumer<ByteBuffer> change) throws IOException {
    boolean written =
        device()
            .update(
                offset,
                length,
                contents -> {
                  change.accept(contents);
                  return true;
                },
                WriteOption.NONE);
    assertThat(written).isTrue();
  }
}
