package io.mirrorctl.cli.attach;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.cli.attach.CurrentNode.NodeConnection;
import io.mirrorctl.core.block.DeviceException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/**
 * What was written and answered, and is not durable yet: of each byte the newest. Some of it the
 * array may have refused when it was written again. That stays here until the array takes it, or
 * something newer takes its place.
 *
 * <p>One connection at a time has all of it. What is done by another one does not count here: it is
 * lost, and others may have written since.
 *
 * <p>Threading: any thread.
 */
final class UnflushedData {
  @GuardedBy("this")
  private final TreeMap<Long, Piece> pieces = new TreeMap<>();

  @GuardedBy("this")
  private long newest;

  @GuardedBy("this")
  private long bytes;

  @GuardedBy("this")
  private long refusedBytes;

  /** Of the last time. */
  @GuardedBy("this")
  private @Nullable IOException refusal;

  /** The connection whose node has all of the data; null while no node is connected. */
  @GuardedBy("this")
  private @Nullable NodeConnection holder;

  /** Some bytes that were written together. */
  private static final class Piece {
    final byte[] data;
    final long number;
    boolean refused;

    Piece(byte[] data, long number, boolean refused) {
      this.data = data;
      this.number = number;
      this.refused = refused;
    }

    Piece part(long from, long to) {
      return new Piece(Arrays.copyOfRange(data, (int) from, (int) to), number, refused);
    }
  }

  /**
   * Bytes to be written again.
   *
   * @param refused whether the array has refused them before
   */
  record Write(long offset, ByteBuffer data, boolean refused) {
    int length() {
      return data.remaining();
    }
  }

  /**
   * Something has taken the place of what was written there.
   *
   * @param kept its bytes; empty if it is durable
   * @return false if it has to be done again, as it does not count
   */
  synchronized boolean changed(NodeConnection by, long offset, long length, byte[] kept) {
    if (!by.equals(holder)) {
      return false;
    }
    forget(offset, length);
    if (kept.length > 0) {
      put(offset, new Piece(kept, ++newest, false));
    }
    return true;
  }

  @GuardedBy("this")
  private void forget(long offset, long length) {
    long end = offset + length;
    Map.Entry<Long, Piece> before = pieces.lowerEntry(offset);
    long from = before != null && end(before) > offset ? before.getKey() : offset;
    for (Map.Entry<Long, Piece> old : List.copyOf(pieces.subMap(from, end).entrySet())) {
      long start = old.getKey();
      Piece piece = old.getValue();
      pieces.remove(start);
      count(piece, -1);
      if (start < offset) {
        put(start, piece.part(0, offset - start));
      }
      if (start + piece.data.length > end) {
        put(end, piece.part(end - start, piece.data.length));
      }
    }
  }

  @GuardedBy("this")
  private void put(long offset, Piece piece) {
    pieces.put(offset, piece);
    count(piece, 1);
  }

  @GuardedBy("this")
  private void count(Piece piece, int sign) {
    bytes += (long) sign * piece.data.length;
    refusedBytes += piece.refused ? (long) sign * piece.data.length : 0;
  }

  private static long end(Map.Entry<Long, Piece> piece) {
    return piece.getKey() + piece.getValue().data.length;
  }

  /** To be taken before a flush, and given to {@link #flushed} when it has succeeded. */
  synchronized long beforeFlush() {
    return newest;
  }

  /**
   * What was there at {@link #beforeFlush} is durable, but for what was refused.
   *
   * @return false if there has to be another flush, as this one does not count
   */
  synchronized boolean flushed(NodeConnection by, long mark) {
    if (!by.equals(holder)) {
      return false;
    }
    for (Map.Entry<Long, Piece> each : List.copyOf(pieces.entrySet())) {
      Piece piece = each.getValue();
      if (piece.number <= mark && !piece.refused) {
        pieces.remove(each.getKey());
        count(piece, -1);
      }
    }
    return true;
  }

  /** The connection that had all is lost. */
  synchronized void lost() {
    holder = null;
  }

  /** The next connection has been given all {@link #writes}, but for what the array has refused. */
  synchronized void writtenAgain(NodeConnection next, WrittenAgain again) {
    Set<Long> refused = again.refused().stream().map(Write::offset).collect(Collectors.toSet());
    for (Map.Entry<Long, Piece> each : pieces.entrySet()) {
      Piece piece = each.getValue(); // no new one: for lack of memory this would end half done
      count(piece, -1);
      piece.refused = refused.contains(each.getKey());
      count(piece, 1);
    }
    if (again.refusal() != null) {
      refusal = again.refusal();
    }
    holder = next;
  }

  /** The array does not take one of {@link #writes}, while no node is connected. */
  synchronized void refused(Write write, IOException why) {
    Piece piece = pieces.get(write.offset());
    count(piece, -1);
    piece.refused = true;
    count(piece, 1);
    refusal = why;
  }

  /** The array still refuses something. */
  synchronized void refusedAgain(IOException why) {
    refusal = why;
  }

  /** Why the array refuses some of it, if it does. */
  synchronized Optional<DeviceException> refusal() {
    return refusedBytes == 0
        ? Optional.empty()
        : Optional.of(
            new DeviceException(
                DeviceException.kindOf(refusal),
                "the array refuses %d bytes that it had taken before a node was lost: %s"
                    .formatted(refusedBytes, refusal.getMessage()),
                refusal));
  }

  synchronized long bytes() {
    return bytes;
  }

  /** Whether a flush has nothing to do. */
  synchronized boolean isDurable() {
    return bytes == refusedBytes;
  }

  /** All of it; no two overlap. */
  synchronized List<Write> writes() {
    List<Write> writes = new ArrayList<>();
    pieces.forEach((offset, piece) ->
        writes.add(new Write(offset, ByteBuffer.wrap(piece.data), piece.refused)));
    return writes;
  }

  /** What was refused of this range; no two overlap. */
  synchronized List<Write> refused(long offset, long length) {
    return refusedBytes == 0
        ? List.of()
        : kept(offset, length).stream().filter(Write::refused).toList();
  }

  /** All of this range; no two overlap. */
  synchronized List<Write> kept(long offset, long length) {
    if (bytes == 0) {
      return List.of();
    }
    long end = offset + length;
    Long before = pieces.floorKey(offset);
    List<Write> found = new ArrayList<>();
    pieces
        .subMap(before == null ? offset : before, end)
        .forEach((at, piece) -> {
          long first = Math.max(at, offset);
          long last = Math.min(at + piece.data.length, end);
          if (first < last) {
            found.add(
                new Write(
                    first,
                    ByteBuffer.wrap(piece.data).slice((int) (first - at), (int) (last - first)),
                    piece.refused));
          }
        });
    return found;
  }
}
