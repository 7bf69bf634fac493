package io.mirrorctl.core.block;

import io.mirrorctl.core.TestTimeout;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.awaitility.Awaitility;

/** A loop device backed by a file. Requires root. */
public record LoopDevice(Path path) implements Closeable {

  /** Attaches the next free loop device with this logical sector size. */
  public static LoopDevice over(Path file, int sectorBytes) throws IOException {
    String size = Integer.toString(sectorBytes);
    return attach("--direct-io=on", "--sector-size", size, file.toString());
  }

  /** Attaches the next free loop device in read-only mode. */
  static LoopDevice readOnlyOver(Path file) throws IOException {
    return attach("--read-only", file.toString());
  }

  private static LoopDevice attach(String... arguments) throws IOException {
    HostPrerequisites.requireRoot();
    String[] command = new String[arguments.length + 3];
    System.arraycopy(new String[] {"losetup", "--find", "--show"}, 0, command, 0, 3);
    System.arraycopy(arguments, 0, command, 3, arguments.length);
    for (int attempt = 1; ; attempt++) {
      try {
        return new LoopDevice(Path.of(HostCommands.run(command)));
      } catch (IOException e) {
        // Another process may take the free device between the query and the attachment.
        if (attempt == 5 || !e.getMessage().contains("busy")) {
          throw e;
        }
      }
    }
  }

  /** Returns the number of flushes that the kernel has sent to the device since it was attached. */
  long flushes() throws IOException {
    Path statistics = Path.of("/sys/block", path.getFileName().toString(), "stat");
    List<String> fields = List.of(Files.readString(statistics).strip().split(" +"));
    return Long.parseLong(fields.get(15));
  }

  /**
   * Detaches the file and waits until the kernel has released it. Another process may have reused
   * the device by then.
   */
  @Override
  public void close() throws IOException {
    String file = attachedFile();
    HostCommands.run("losetup", "--detach", path.toString());
    Awaitility.await("no process holds " + path)
        .atMost(TestTimeout.AFTER)
        .until(() -> !attachedFile().equals(file));
  }

  /** Returns the backing file, or an empty string if there is none. */
  private String attachedFile() {
    return DeviceHolderFinder.readOrEmpty(
        Path.of("/sys/block", path.getFileName().toString(), "loop/backing_file"));
  }
}
