package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.net.URL;
import java.net.URLClassLoader;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class AlignedBuffersTest {
  private final AlignedBuffers buffers = new AlignedBuffers(64 << 10);

  @Test
  void everySizeIsDirectAlignedAndExact() {
    for (int bytes :
        new int[] {1, 511, 4096, 4097, 65536, (1 << 20) + 1, AlignedBuffers.MAX_BUFFER_BYTES}) {
      ByteBuffer buffer = buffers.acquire(bytes);
      assertThat(buffer.isDirect()).isTrue();
      assertThat(buffer.alignmentOffset(0, AlignedBuffers.ALIGNMENT)).isZero();
      assertThat(buffer.position()).isZero();
      assertThat(buffer.remaining()).isEqualTo(bytes);
    }
  }

  @Test
  void sizesOutsideTheRangeAreRefused() {
    assertThatIllegalArgumentException().isThrownBy(() -> buffers.acquire(0));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> buffers.acquire(AlignedBuffers.MAX_BUFFER_BYTES + 1));
  }

  @Test
  void aReleasedBufferIsUsedAgainAsIfNew() {
    ByteBuffer first = buffers.acquire(5000);
    first.order(ByteOrder.LITTLE_ENDIAN).position(17);
    buffers.release(first);
    assertThat(buffers.idleBytes()).isEqualTo(8192);
    ByteBuffer second = buffers.acquire(8000);
    assertThat(second).isSameAs(first);
    assertThat(second.order()).isEqualTo(ByteOrder.BIG_ENDIAN);
    assertThat(second.position()).isZero();
    assertThat(second.remaining()).isEqualTo(8000);
    assertThat(buffers.idleBytes()).isZero();
  }

  @Test
  void idleMemoryIsBounded() {
    List<ByteBuffer> taken = new ArrayList<>();
    for (int i = 0; i < 40; i++) {
      taken.add(buffers.acquire(4096));
      taken.add(buffers.acquire(16384));
    }
    for (ByteBuffer buffer : taken) {
      buffers.release(buffer);
      assertThat(buffers.idleBytes()).isLessThanOrEqualTo(64 << 10);
    }
    assertThat(buffers.idleBytes()).isGreaterThan(32 << 10);
  }

  private static ByteBuffer filled(AlignedBuffers pool, int bytes) {
    ByteBuffer buffer = pool.acquire(bytes);
    while (buffer.hasRemaining()) {
      buffer.put((byte) 7);
    }
    return buffer;
  }

  /**
   * Returns whether the buffer's pages are still resident. Pages that the system has reclaimed read
   * as zeros.
   */
  private static boolean isResident(ByteBuffer released) {
    ByteBuffer all = released.duplicate().clear();
    boolean first = all.get(0) != 0;
    assertThat(all.get(all.capacity() - 1) != 0).isEqualTo(first);
    return first;
  }

  @Test
  void memoryReleasedBeyondTheBoundIsReturnedToTheSystemImmediately() {
    ByteBuffer used = filled(buffers, 32 << 10);
    ByteBuffer kept = filled(buffers, 64 << 10);
    ByteBuffer beyond = filled(buffers, 64 << 10);
    buffers.release(kept);
    buffers.release(beyond);
    assertThat(isResident(kept)).isTrue();
    assertThat(isResident(beyond)).isFalse();
    assertThat(isResident(used)).isTrue();
    assertThat(buffers.acquire(64 << 10)).isSameAs(kept);
    assertThat(buffers.acquire(64 << 10)).isNotSameAs(beyond);
  }

  @Test
  void idleBuffersAreEvictedForOtherSizes() {
    ByteBuffer old = filled(buffers, 64 << 10);
    buffers.release(old);
    for (int round = 0; round < 3; round++) {
      ByteBuffer first = filled(buffers, 32 << 10);
      ByteBuffer second = filled(buffers, 32 << 10);
      buffers.release(first);
      buffers.release(second);
    }
    assertThat(isResident(old)).isFalse();
    assertThat(buffers.idleBytes()).isEqualTo(64 << 10);
    ByteBuffer again = buffers.acquire(32 << 10);
    assertThat(isResident(again)).isTrue();
  }

  @Test
  void manySmallBuffersAreAllUsedAgain() {
    AlignedBuffers pool = new AlignedBuffers(8 << 20);
    List<ByteBuffer> taken = new ArrayList<>();
    for (int i = 0; i < 1000; i++) {
      taken.add(pool.acquire(4096));
    }
    taken.forEach(pool::release);
    assertThat(pool.idleBytes()).isEqualTo(1000 * 4096);
    for (int i = 0; i < 1000; i++) {
      ByteBuffer _ = pool.acquire(4096);
    }
    assertThat(pool.idleBytes()).isZero();
  }

  @Test
  void releasingABufferTwiceIsABug() {
    ByteBuffer buffer = buffers.acquire(4096);
    buffers.release(buffer);
    assertThatThrownBy(() -> buffers.release(buffer))
        .isInstanceOf(AssertionError.class)
        .hasMessageContaining("released twice");
  }

  @Test
  void foreignBuffersAreRejected() {
    assertThatIllegalArgumentException()
        .isThrownBy(() -> buffers.release(ByteBuffer.allocate(4096)));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> buffers.release(buffers.acquire(8192).slice(0, 8191)));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> buffers.release(buffers.acquire(8192).slice(512, 4096)));
  }

  @Test
  void noBufferIsAllocatedToTwoUsers() throws Exception {
    BlockDeviceContract.inParallel(
        4,
        thread -> {
          for (int i = 0; i < 2000; i++) {
            ByteBuffer buffer = buffers.acquire(4096);
            buffer.putInt(0, thread);
            if (i % 8 == 0) {
              Thread.onSpinWait();
            }
            assertThat(buffer.getInt(0)).isEqualTo(thread);
            buffers.release(buffer);
          }
          return null;
        });
  }

  @Test
  void onlyServersLoadTheCLibraryForSparseBuffers() throws Exception {
    URL[] classes = {AlignedBuffers.class.getProtectionDomain().getCodeSource().getLocation()};
    try (var loader =
        new URLClassLoader(classes, ClassLoader.getPlatformClassLoader()) {
          boolean hasLoadedLibc() {
            return findLoadedClass(Libc.class.getName()) != null;
          }
        }) {
      loader
          .loadClass(AlignedBuffers.class.getName())
          .getMethod("allocateSparse", int.class)
          .invoke(null, 1 << 20);

      assertThat(loader.hasLoadedLibc()).isFalse();
    }
  }

  @Test
  void aSparseBufferOfAPoolHasGivenUpThePagesOfItsPreviousUse() {
    var buffers = new AlignedBuffers(1 << 20);
    buffers.release(buffers.acquire(1 << 16).put(50_000, (byte) 1));
    ByteBuffer buffer;
    System.setProperty(AlignedBuffers.SPARSE_PROPERTY, "true");
    try {
      buffer = buffers.acquireSparse(60_000);
    } finally {
      System.clearProperty(AlignedBuffers.SPARSE_PROPERTY);
    }

    assertThat(buffers.idleBytes()).isZero();
    assertThat(buffer).isEqualTo(ByteBuffer.allocate(60_000));
  }

  @Test
  void aSparseBufferIsZeroedAndHasExactlyItsSize() {
    ByteBuffer buffer;
    System.setProperty(AlignedBuffers.SPARSE_PROPERTY, "true");
    try {
      buffer = AlignedBuffers.allocateSparse(1_000_001);
    } finally {
      System.clearProperty(AlignedBuffers.SPARSE_PROPERTY);
    }

    assertThat(buffer.isDirect()).isTrue();
    assertThat(buffer.capacity()).isEqualTo(1_000_001);
    assertThat(buffer).isEqualTo(ByteBuffer.allocate(1_000_001));
  }
}
