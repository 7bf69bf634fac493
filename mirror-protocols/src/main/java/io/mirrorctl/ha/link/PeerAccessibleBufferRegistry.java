package io.mirrorctl.ha.link;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Access;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Region;
import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;

/**
 * The registry of this head's buffers that the other head may currently read or write. All access
 * on behalf of the other head goes through this class, and is possible only while a buffer is lent.
 * Once the loan has ended, the buffer belongs exclusively to its owner again.
 *
 * <p>Threading: safe to call from any thread. No caller blocks for longer than it takes to copy the
 * data of one frame.
 */
final class PeerAccessibleBufferRegistry {
  private final int maxBufferBytes;
  private final Slot[] slots;
  private final Queue<Slot> free = new ConcurrentLinkedQueue<>();

  /**
   * Creates an empty registry.
   *
   * @param count the maximum number of buffers that can be lent at a time
   * @param maxBufferBytes the maximum size of each buffer
   */
  PeerAccessibleBufferRegistry(int count, int maxBufferBytes) {
    this.maxBufferBytes = maxBufferBytes;
    this.slots = IntStream.range(0, count).mapToObj(Slot::new).toArray(Slot[]::new);
    free.addAll(List.of(slots));
  }

  /**
   * Lends the remaining bytes of a buffer.
   *
   * @return the loan, or null if too many buffers are already lent
   */
  @Nullable PeerAccessibleBuffer lend(ByteBuffer memory, Access access) {
    checkArgument(
        memory.remaining() <= maxBufferBytes,
        "a buffer of %s bytes is too large to lend",
        memory.remaining());
    Slot slot = free.poll();
    return slot == null ? null : slot.lend(memory.slice(), access);
  }

  /**
   * Copies the remaining bytes of the data into a buffer that this head has lent to the other head.
   *
   * @return false if the buffer is no longer lent
   * @throws ProtocolViolation if the buffer was never lent, or was not lent for this access
   */
  boolean write(Region to, ByteBuffer data) throws ProtocolViolation {
    return slot(to).copy(to, Access.WRITE, data);
  }

  /**
   * Reads a region of a local buffer on behalf of the other head, and appends the data to {@code
   * into}. The result and the exceptions are the same as for {@link #write}.
   */
  boolean read(Region from, ByteBuffer into) throws ProtocolViolation {
    return slot(from).copy(from, Access.READ, into);
  }

  /**
   * Checks whether the other head may read the given buffer region, without copying any data. The
   * result and the exceptions are the same as for {@link #write}.
   */
  boolean isReadable(Region from) throws ProtocolViolation {
    return slot(from).checkAccess(from, Access.READ);
  }

  private Slot slot(Region region) throws ProtocolViolation {
    if (region.buffer() < 0 || region.buffer() >= slots.length) {
      throw new ProtocolViolation(
          "the other head referred to buffer %d, which does not exist".formatted(region.buffer()));
    }
    return slots[region.buffer()];
  }

  private final class Slot {
    private final int number;

    @GuardedBy("this")
    private int generation;

    @GuardedBy("this")
    private @Nullable ByteBuffer memory;

    @GuardedBy("this")
    private Access access = Access.READ;

    Slot(int number) {
      this.number = number;
    }

    synchronized PeerAccessibleBuffer lend(ByteBuffer newMemory, Access newAccess) {
      memory = newMemory;
      access = newAccess;
      generation++;
      var region = new Region(number, generation, 0, newMemory.limit());
      return new PeerAccessibleBuffer() {
        @Override
        public Region region() {
          return region;
        }

        @Override
        public void revoke() {
          Slot.this.reclaim(region.generation());
        }
      };
    }

    private synchronized void reclaim(int lentGeneration) {
      if (memory != null && generation == lentGeneration) {
        memory = null;
        free.add(this);
      }
    }

    synchronized boolean checkAccess(Region region, Access wanted) throws ProtocolViolation {
      if (region.generation() - generation > 0) {
        throw new ProtocolViolation(
            "the other head referred to %s, which has not been lent yet".formatted(region));
      }
      if (memory == null || region.generation() != generation) {
        return false;
      }
      if (access != wanted) {
        throw new ProtocolViolation(
            "the other head tried to access %s, which was lent only for %s access"
                .formatted(region, access));
      }
      if (region.offset() < 0
          || region.length() <= 0
          || region.length() > memory.limit() - region.offset()) {
        throw new ProtocolViolation(
            "the other head referred to %s, which is outside the buffer of %d bytes"
                .formatted(region, memory.limit()));
      }
      return true;
    }

    synchronized boolean copy(Region region, Access wanted, ByteBuffer data)
        throws ProtocolViolation {
      if (!checkAccess(region, wanted)) {
        return false;
      }
      ByteBuffer slice = memory.slice(region.offset(), region.length());
      if (wanted == Access.WRITE) {
        slice.put(data);
      } else {
        data.put(slice);
      }
      return true;
    }
  }
}
