package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.collect.ImmutableSortedMap;
import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.TreeMap;

/**
 * What a replica has in a part of an image of which the source knows nothing.
 *
 * @param byOffset the SHA-256 hash of each aligned piece that is not all zeroes
 * @param end the offset up to which the image is described
 */
public record PieceHashes(ImmutableSortedMap<Long, HashCode> byOffset, long end) {
  public static final int PIECE_BYTES = 64 << 10;
  public static final int HASH_BYTES = 32;

  /** The limit for one instance. */
  public static final int MAX_HASHES = 4096;

  /** Stands for a piece that cannot be read, so that the source sends it. */
  private static final HashCode UNREADABLE = HashCode.fromBytes(new byte[HASH_BYTES]);

  static HashCode hash(ByteBuffer piece) {
    return Hashing.sha256().hashBytes(piece.duplicate());
  }

  /** Hashes the next part of an image, beginning with the piece that contains an offset. */
  static PieceHashes of(BlockDevice image, long from, long size, Env env) throws IOException {
    var walk = new Hasher(image);
    RangeFinder data = RangeFinder.dataOf(image, size);
    walk.walk(offset -> data.next(Math.max(offset, startOfPiece(from))), size, PIECE_BYTES, env);
    return new PieceHashes(ImmutableSortedMap.copyOfSorted(walk.hashes), walk.end(size));
  }

  static long startOfPiece(long offset) {
    return offset - offset % PIECE_BYTES;
  }

  /** Returns the hashes that still concern a transfer that has reached an offset. */
  PieceHashes from(long offset) {
    return new PieceHashes(byOffset.tailMap(startOfPiece(offset)), end);
  }

  RangeFinder ranges() {
    return offset -> {
      Long start = byOffset.ceilingKey(startOfPiece(offset));
      return start == null
          ? RangeFinder.Run.END
          : new RangeFinder.Run(start, start + PIECE_BYTES).from(offset - offset % BLOCK_BYTES);
    };
  }

  private static final class Hasher extends PieceWalk<Map<Long, HashCode>> {
    private final BlockDevice image;
    private final TreeMap<Long, HashCode> hashes = new TreeMap<>();

    Hasher(BlockDevice image) {
      this.image = image;
    }

    long end(long size) {
      return isHopeless() ? Math.min(size, hashes.lastKey() + PIECE_BYTES) : size;
    }

    @Override
    boolean isHopeless() {
      int inFlight = maxInFlight() * (ImageSink.MAX_PIECE_BYTES / PIECE_BYTES);
      return hashes.size() + inFlight > MAX_HASHES;
    }

    @Override
    Map<Long, HashCode> read(long offset, int length) throws IOException {
      ByteBuffer data = AlignedBuffers.shared().acquire(length);
      try {
        boolean isRead = tryRead(offset, data);
        Map<Long, HashCode> found = new TreeMap<>();
        for (int at = 0; at < length; at += PIECE_BYTES) {
          ByteBuffer piece = data.slice(at, Math.min(PIECE_BYTES, length - at));
          if (!isRead || !BlankDiskScanner.isZero(piece)) {
            found.put(offset + at, isRead ? hash(piece) : UNREADABLE);
          }
        }
        return found;
      } finally {
        AlignedBuffers.shared().release(data);
      }
    }

    private boolean tryRead(long offset, ByteBuffer into) throws IOException {
      try {
        image.read(offset, into.duplicate());
        return true;
      } catch (DeviceException e) {
        if (e.failure() != IoFailure.MEDIUM) {
          throw e;
        }
        return false;
      }
    }

    @Override
    void deliver(Map<Long, HashCode> piece) {
      hashes.putAll(piece);
    }

    @Override
    void advance(long offset) {}
  }
}
