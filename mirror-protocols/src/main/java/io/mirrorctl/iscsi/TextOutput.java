package io.mirrorctl.iscsi;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;

/** Keys and values for an initiator, in as many responses as it takes. */
final class TextOutput {
  private final ArrayDeque<byte[]> pairs = new ArrayDeque<>();

  void put(String key, String value) {
    pairs.add((key + '=' + value + '\0').getBytes(UTF_8));
  }

  boolean isEmpty() {
    return pairs.isEmpty();
  }

  /**
   * Takes out what goes into the next response: whole pairs, as not every initiator puts them
   * together again.
   *
   * @param most bytes, enough for any pair
   */
  ByteBuffer next(int most) {
    var data = new ByteArrayOutputStream();
    while (!pairs.isEmpty() && data.size() + pairs.element().length <= most) {
      data.writeBytes(pairs.remove());
    }
    return ByteBuffer.wrap(data.toByteArray());
  }
}
