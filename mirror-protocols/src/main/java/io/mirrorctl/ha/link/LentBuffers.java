package io.mirrorctl.ha.link;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.ha.link.Loan.Access;
import io.mirrorctl.ha.link.Loan.Place;
import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;

/**
 * Memory of this head that the other one may read or write at the moment. Only here is it touched
 * for the other head, and only while it is lent: once the loan has ended, it is its owner's alone.
 *
 * <p>Threading: safe from any thread; nobody waits for longer than a copy of one piece takes.
 */
final class LentBuffers {
  private final int bytes;
  private final Slot[] slots;
  private final Queue<Slot> free = new ConcurrentLinkedQueue<>();

  /**
   * @param count how many can be lent at a time
   * @param bytes how long each may be
   */
  LentBuffers(int count, int bytes) {
    this.bytes = bytes;
    this.slots = IntStream.range(0, count).mapToObj(Slot::new).toArray(Slot[]::new);
    free.addAll(List.of(slots));
  }

  /**
   * Lends what remains of a buffer.
   *
   * @return null if too many are lent already
   */
  @Nullable Loan lend(ByteBuffer memory, Access access) {
    checkArgument(memory.remaining() <= bytes, "%s bytes in one buffer", memory.remaining());
    Slot slot = free.poll();
    return slot == null ? null : slot.lend(memory.slice(), access);
  }

  /**
   * Puts what remains of the data into a place.
   *
   * @return false if that is not lent any more
   * @throws ProtocolViolation if it was never lent, or not for this
   */
  boolean write(Place to, ByteBuffer data) throws ProtocolViolation {
    return slot(to).copy(to, Access.WRITE, data);
  }

  /** Adds the bytes of a place to a buffer; see {@link #write}. */
  boolean read(Place from, ByteBuffer into) throws ProtocolViolation {
    return slot(from).copy(from, Access.READ, into);
  }

  /** Checks a place that is to be read later; see {@link #write}. */
  boolean isReadable(Place from) throws ProtocolViolation {
    return slot(from).holds(from, Access.READ);
  }

  private Slot slot(Place place) throws ProtocolViolation {
    if (place.buffer() < 0 || place.buffer() >= slots.length) {
      throw new ProtocolViolation("buffer %d, which does not exist".formatted(place.buffer()));
    }
    return slots[place.buffer()];
  }

  private final class Slot {
    private final int number;

    @GuardedBy("this")
    private int use;

    @GuardedBy("this")
    private @Nullable ByteBuffer memory;

    @GuardedBy("this")
    private Access access = Access.READ;

    Slot(int number) {
      this.number = number;
    }

    synchronized Loan lend(ByteBuffer newMemory, Access newAccess) {
      memory = newMemory;
      access = newAccess;
      use++;
      var place = new Place(number, use, 0, newMemory.limit());
      return new Loan() {
        @Override
        public Place place() {
          return place;
        }

        @Override
        public void end() {
          Slot.this.takeBack(place.use());
        }
      };
    }

    private synchronized void takeBack(int which) {
      if (memory != null && use == which) {
        memory = null;
        free.add(this);
      }
    }

    synchronized boolean holds(Place place, Access wanted) throws ProtocolViolation {
      if (place.use() - use > 0) {
        throw new ProtocolViolation("%s, which was not lent yet".formatted(place));
      }
      if (memory == null || place.use() != use) {
        return false;
      }
      if (access != wanted) {
        throw new ProtocolViolation("%s, which was lent to %s".formatted(place, access));
      }
      if (place.offset() < 0
          || place.length() <= 0
          || place.length() > memory.limit() - place.offset()) {
        throw new ProtocolViolation("%s, which has %d bytes only".formatted(place, memory.limit()));
      }
      return true;
    }

    synchronized boolean copy(Place place, Access wanted, ByteBuffer data)
        throws ProtocolViolation {
      if (!holds(place, wanted)) {
        return false;
      }
      ByteBuffer here = memory.slice(place.offset(), place.length());
      if (wanted == Access.WRITE) {
        here.put(data);
      } else {
        data.put(here);
      }
      return true;
    }
  }
}
