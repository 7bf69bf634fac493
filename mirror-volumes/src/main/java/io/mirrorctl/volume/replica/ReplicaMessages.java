package io.mirrorctl.volume.replica;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableSortedMap;
import com.google.common.hash.HashCode;
import com.google.common.io.ByteArrayDataOutput;
import com.google.common.io.ByteStreams;
import io.mirrorctl.core.copy.PieceHashes;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.VolumeLayout;
import java.io.IOException;
import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * The requests of a replica and the results of its source, with their encoding; see
 * docs/protocols/replicas.md. Each side treats what it receives as hostile.
 */
final class ReplicaMessages {

  static final int MAX_BASES = 16;

  private static final byte VERSION = 1;
  private static final byte PROBE = 1;
  private static final byte BEGIN = 2;
  private static final byte CHANGES = 3;
  private static final byte DIFFERING = 4;
  private static final byte CHECKSUMS = 5;
  private static final byte CONFIRM = 6;

  sealed interface Request {}

  /** Requests the {@link State}, and tells the source whether the replica is a volume in use. */
  record Probe(boolean promoted) implements Request {}

  /**
   * Requests the {@link Offer} of the snapshot with a token, which is taken unless it exists.
   *
   * @param bases the tokens of the replica's snapshots, the best one first
   */
  record Begin(long token, List<Long> bases, long intervalMillis) implements Request {}

  /**
   * The part of an image that one request may cover. Its result is the position that it reached.
   */
  record Turn(UUID origin, long from, long limitBytes, long bytesPerSecond) {}

  record Changes(Turn turn, long base) implements Request {}

  record Differing(Turn turn, PieceHashes known) implements Request {}

  /** Requests the checksums that differ from those of a base. The result is the digest of all. */
  record Checksums(UUID origin, Optional<Long> base, long bytesPerSecond) implements Request {}

  /** Tells the source that its earlier transfer snapshots are no longer needed. */
  record Confirm(long token) implements Request {}

  record State(boolean demoted, long dataBytes) {}

  /**
   * A transfer snapshot.
   *
   * @param base the best of the replica's tokens of which the source has a snapshot
   * @param takenMillis how long the snapshot has taken, unless an earlier request has taken it
   */
  record Offer(
      UUID origin,
      Optional<Long> base,
      long sizeBytes,
      int sectorBytes,
      boolean combined,
      Optional<Long> takenMillis) {}

  private ReplicaMessages() {}

  static byte[] encode(Request request) {
    ByteArrayDataOutput out = ByteStreams.newDataOutput();
    out.writeByte(VERSION);
    switch (request) {
      case Probe(boolean promoted) -> {
        out.writeByte(PROBE);
        out.writeBoolean(promoted);
      }
      case Begin(long token, List<Long> bases, long intervalMillis) -> {
        out.writeByte(BEGIN);
        out.writeLong(token);
        out.writeInt(bases.size());
        bases.forEach(out::writeLong);
        out.writeLong(intervalMillis);
      }
      case Changes(Turn turn, long base) -> {
        out.writeByte(CHANGES);
        write(out, turn);
        out.writeLong(base);
      }
      case Differing(Turn turn, PieceHashes known) -> {
        out.writeByte(DIFFERING);
        write(out, turn);
        out.writeLong(known.end());
        out.writeInt(known.byOffset().size());
        known
            .byOffset()
            .forEach((offset, hash) -> {
              out.writeLong(offset);
              out.write(hash.asBytes());
            });
      }
      case Checksums(UUID origin, Optional<Long> base, long bytesPerSecond) -> {
        out.writeByte(CHECKSUMS);
        write(out, origin);
        write(out, base);
        out.writeLong(bytesPerSecond);
      }
      case Confirm(long token) -> {
        out.writeByte(CONFIRM);
        out.writeLong(token);
      }
    }
    return out.toByteArray();
  }

  static Request decodeRequest(byte[] bytes) throws IOException {
    return decode(
        bytes,
        in -> {
          checkArgument(in.get() == VERSION, "its version is unknown; upgrade this site");
          return switch (in.get()) {
            case PROBE -> new Probe(in.get() != 0);
            case BEGIN -> new Begin(in.getLong(), readBases(in), readSize(in));
            case CHANGES -> new Changes(readTurn(in), in.getLong());
            case DIFFERING -> new Differing(readTurn(in), readHashes(in));
            case CHECKSUMS -> new Checksums(readUuid(in), readOptional(in), readSize(in));
            case CONFIRM -> new Confirm(in.getLong());
            default -> throw new IllegalArgumentException("its type is unknown; upgrade this site");
          };
        });
  }

  static byte[] encode(State state) {
    ByteArrayDataOutput out = ByteStreams.newDataOutput();
    out.writeBoolean(state.demoted());
    out.writeLong(state.dataBytes());
    return out.toByteArray();
  }

  static State decodeState(byte[] bytes) throws IOException {
    return decode(bytes, in -> new State(in.get() != 0, readSize(in)));
  }

  static byte[] encode(Offer offer) {
    ByteArrayDataOutput out = ByteStreams.newDataOutput();
    write(out, offer.origin());
    write(out, offer.base());
    out.writeLong(offer.sizeBytes());
    out.writeInt(offer.sectorBytes());
    out.writeBoolean(offer.combined());
    write(out, offer.takenMillis());
    return out.toByteArray();
  }

  static Offer decodeOffer(byte[] bytes) throws IOException {
    return decode(
        bytes,
        in -> {
          var offer =
              new Offer(
                  readUuid(in),
                  readOptional(in),
                  readOffset(in),
                  in.getInt(),
                  in.get() != 0,
                  readOptional(in));
          checkArgument(
              offer.sizeBytes() >= VolumeLayout.MIN_BYTES
                  && List.of(512, 4096).contains(offer.sectorBytes()),
              "no volume has its size");
          return offer;
        });
  }

  static long decodePosition(byte[] bytes) throws IOException {
    return decode(bytes, ReplicaMessages::readOffset);
  }

  static HashCode decodeDigest(byte[] bytes) throws IOException {
    return decode(bytes, ReplicaMessages::readHash);
  }

  private static <T> T decode(byte[] bytes, Function<ByteBuffer, T> reader) throws IOException {
    try {
      ByteBuffer in = ByteBuffer.wrap(bytes);
      T message = reader.apply(in);
      checkArgument(!in.hasRemaining(), "it is too long");
      return message;
    } catch (BufferUnderflowException e) {
      throw new IOException("a message between the sites is truncated", e);
    } catch (IllegalArgumentException e) {
      throw new IOException("a message between the sites is invalid: " + e.getMessage(), e);
    }
  }

  private static void write(ByteArrayDataOutput out, UUID uuid) {
    out.writeLong(uuid.getMostSignificantBits());
    out.writeLong(uuid.getLeastSignificantBits());
  }

  private static void write(ByteArrayDataOutput out, Optional<Long> value) {
    out.writeBoolean(value.isPresent());
    value.ifPresent(out::writeLong);
  }

  private static void write(ByteArrayDataOutput out, Turn turn) {
    write(out, turn.origin());
    out.writeLong(turn.from());
    out.writeLong(turn.limitBytes());
    out.writeLong(turn.bytesPerSecond());
  }

  private static UUID readUuid(ByteBuffer in) {
    return new UUID(in.getLong(), in.getLong());
  }

  private static Optional<Long> readOptional(ByteBuffer in) {
    return in.get() == 0 ? Optional.empty() : Optional.of(in.getLong());
  }

  private static long readSize(ByteBuffer in) {
    long size = in.getLong();
    checkArgument(size >= 0, "a number is negative");
    return size;
  }

  private static long readOffset(ByteBuffer in) {
    long offset = readSize(in);
    checkArgument(
        offset <= VolumeLayout.MAX_BYTES && offset % ChecksumArea.BLOCK_BYTES == 0,
        "%s is not the position of a block",
        offset);
    return offset;
  }

  private static int readCount(ByteBuffer in, int limit) {
    int count = in.getInt();
    checkArgument(count >= 0 && count <= limit, "a list is too long");
    return count;
  }

  private static Turn readTurn(ByteBuffer in) {
    return new Turn(readUuid(in), readOffset(in), readSize(in), readSize(in));
  }

  private static List<Long> readBases(ByteBuffer in) {
    return Stream.generate(in::getLong).limit(readCount(in, MAX_BASES)).toList();
  }

  private static HashCode readHash(ByteBuffer in) {
    byte[] hash = new byte[PieceHashes.HASH_BYTES];
    in.get(hash);
    return HashCode.fromBytes(hash);
  }

  private static PieceHashes readHashes(ByteBuffer in) {
    long end = readOffset(in);
    ImmutableSortedMap.Builder<Long, HashCode> hashes = ImmutableSortedMap.naturalOrder();
    for (int count = readCount(in, PieceHashes.MAX_HASHES); count > 0; count--) {
      long offset = readOffset(in);
      checkArgument(offset % PieceHashes.PIECE_BYTES == 0, "a hash is misplaced");
      hashes.put(offset, readHash(in));
    }
    return new PieceHashes(hashes.buildOrThrow(), end);
  }
}
