package io.mirrorctl.core.array.internal.io;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests a process that has barely more buffer memory than its client's request needs. */
class ScarceMemoryTest {
  private static final int REQUEST = 4 << 20;

  @Tag("slow")
  @Test
  void noDiskIsFailedForLackOfMemory() throws Exception {
    Process process =
        new ProcessBuilder(
                ProcessHandle.current().info().command().orElseThrow(),
                "--enable-native-access=ALL-UNNAMED",
                "-XX:+UseSerialGC",
                "-XX:TieredStopAtLevel=1",
                "-XX:MaxDirectMemorySize=7m",
                "-cp",
                System.getProperty("java.class.path"),
                ScarceMemoryTest.class.getName())
            .redirectError(ProcessBuilder.Redirect.INHERIT)
            .start();
    String answer =
        new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8).strip();
    assertThat(answer).isEqualTo("degraded: false, read back: true");
    assertThat(process.waitFor()).isZero();
  }

  /** The entry point of the child process. */
  public static void main(String[] arguments) throws IOException {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      ByteBuffer request = AlignedBuffers.shared().acquire(REQUEST);
      request.put(ArrayRig.bytes(7, REQUEST)).flip();
      mirror.device().write(0, request, WriteOption.NONE);
      ByteBuffer back = ByteBuffer.allocate(REQUEST);
      mirror.device().read(0, back);
      System.out.printf(
          "degraded: %s, read back: %s%n",
          mirror.array().status().degraded(), back.flip().equals(request.rewind()));
    }
  }
}
