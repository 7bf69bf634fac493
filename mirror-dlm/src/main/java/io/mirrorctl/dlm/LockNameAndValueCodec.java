package io.mirrorctl.dlm;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.base.Preconditions.checkState;

import com.google.common.hash.Hashing;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.StorePath;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Base64;
import java.util.regex.Pattern;

/**
 * The codec that converts the root paths, lock names and lock values of {@link Locks} to their
 * ZooKeeper form. The stored forms must not change.
 */
final class LockNameAndValueCodec {
  private static final Pattern READABLE = Pattern.compile("[A-Za-z0-9/][A-Za-z0-9/._-]{0,43}");

  private LockNameAndValueCodec() {}

  static String storePath(String root) {
    return StorePath.checkEntry(root) + "/mirrorctl-locks";
  }

  static void checkName(String name) {
    checkArgument(
        !name.isEmpty() && name.length() <= Locks.MAX_NAME_LENGTH,
        "a lock name must have 1 to %s characters, but this one has %s",
        Locks.MAX_NAME_LENGTH,
        name.length());
  }

  /**
   * Returns the stored form of a lock name. Short, plain names remain readable. A long name, or one
   * with special characters, is stored as an underscore followed by a hash.
   */
  static String encodeName(String name) {
    if (READABLE.matcher(name).matches()) {
      return name.replace('/', ':');
    }
    byte[] hash = Hashing.sha256().hashUnencodedChars(name).asBytes();
    return "_" + Base64.getUrlEncoder().withoutPadding().encodeToString(hash);
  }

  /** Returns a value block that contains a length byte, the value and zero padding. */
  static Bytes encodeValue(byte[] value) {
    checkArgument(
        value.length <= Locks.MAX_VALUE_BYTES,
        "a lock value can have at most %s bytes, but this one has %s; store larger data elsewhere",
        Locks.MAX_VALUE_BYTES,
        value.length);
    return Bytes.of(
        ByteBuffer.allocate(ValueBlock.BYTES).put(0, (byte) value.length).put(1, value));
  }

  static byte[] decodeValue(ValueBlock block) {
    byte[] stored = block.content().toArray();
    int length = Byte.toUnsignedInt(stored[0]);
    checkState(
        length <= Locks.MAX_VALUE_BYTES,
        "the lock's value was not written by Locks; replace it with setValue");
    return Arrays.copyOfRange(stored, 1, 1 + length);
  }
}
