package io.mirrorctl.core.fuzz;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Random;

/** Random mutations of a byte sequence, which are the same for the same seed. */
public final class Mutation {
  private static final int[] BOUNDARY_VALUES = {
    0, 1, -1, 7, 8, 9, 12, 255, 4096, 65_535, 65_536, Integer.MAX_VALUE, Integer.MIN_VALUE, 1 << 30
  };

  private Mutation() {}

  /** Applies one to three mutations of different kinds. */
  public static byte[] of(byte[] stream, Random random) {
    byte[] damaged = stream.clone();
    for (int changes = 1 + random.nextInt(3); changes > 0 && damaged.length > 8; changes--) {
      damaged = mutateOnce(damaged, random);
    }
    return damaged;
  }

  private static byte[] mutateOnce(byte[] stream, Random random) {
    int at = random.nextInt(stream.length);
    int count = 1 + random.nextInt(Math.min(64, stream.length - at));
    switch (random.nextInt(7)) {
      case 0 -> stream[at] ^= (byte) (1 << random.nextInt(8));
      case 1 -> stream[at] = (byte) random.nextInt();
      case 2 -> {
        int aligned = Math.min(at / 2 * 2, stream.length - 4);
        words(stream, random)
            .putInt(aligned, BOUNDARY_VALUES[random.nextInt(BOUNDARY_VALUES.length)]);
      }
      case 3 -> {
        int aligned = Math.min(at, stream.length - 4);
        ByteBuffer words = words(stream, random);
        words.putInt(aligned, words.getInt(aligned) + random.nextInt(-9, 10));
      }
      case 4 -> {
        return join(stream, at, new byte[0], at + count);
      }
      case 5 -> {
        byte[] duplicate = new byte[count];
        System.arraycopy(stream, at, duplicate, 0, count);
        return join(stream, random.nextInt(stream.length), duplicate, -1);
      }
      default -> {
        return join(stream, at, new byte[0], stream.length);
      }
    }
    return stream;
  }

  /** Returns a view of the bytes in a random byte order. */
  private static ByteBuffer words(byte[] stream, Random random) {
    return ByteBuffer.wrap(stream)
        .order(random.nextBoolean() ? ByteOrder.BIG_ENDIAN : ByteOrder.LITTLE_ENDIAN);
  }

  /**
   * Returns the stream up to one position, followed by other bytes and the stream from another
   * position.
   */
  private static byte[] join(byte[] stream, int until, byte[] middle, int from) {
    var joined = new ByteArrayOutputStream();
    int tailStart = from < 0 ? until : from;
    joined.write(stream, 0, until);
    joined.writeBytes(middle);
    joined.write(stream, tailStart, stream.length - tailStart);
    return joined.toByteArray();
  }
}
