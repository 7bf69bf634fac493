package io.mirrorctl.example;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.NewArray;
import java.io.IOException;
import java.nio.ByteBuffer;

final class EmbeddedMirror {
  public static void main(String[] disks) throws IOException {
    try (var mirror = LocalMirror.open(NewArray.of("counter", disks).withSizeBytes(16 << 20));
        var channel = mirror.channel()) {
      ByteBuffer counter = ByteBuffer.allocate(Long.BYTES);
      channel.read(counter);
      long runs = counter.getLong(0) + 1;
      channel.position(0).write(counter.putLong(0, runs).flip());
      System.out.println("run " + runs);
    }
  }
}
