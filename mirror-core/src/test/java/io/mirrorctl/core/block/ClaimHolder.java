package io.mirrorctl.core.block;

import java.io.BufferedReader;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.List;

/** A separate process of this program that claims a device and holds the claim. */
final class ClaimHolder implements Closeable {
  private final Process process;
  private final String answer;

  private ClaimHolder(Process process, String answer) {
    this.process = process;
    this.answer = answer;
  }

  /**
   * Starts the process and waits for its response.
   *
   * @param cluster the cluster name, or an empty string to claim the device exclusively
   */
  static ClaimHolder start(Path device, String cluster) throws IOException {
    List<String> command =
        List.of(
            ProcessHandle.current().info().command().orElseThrow(),
            "--enable-native-access=ALL-UNNAMED",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-cp",
            System.getProperty("java.class.path"),
            ClaimHolder.class.getName(),
            device.toString(),
            cluster);
    Process process =
        new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    var output =
        new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8));
    return new ClaimHolder(process, output.readLine());
  }

  /** Returns {@code held}, or the reason why the claim was refused. */
  String answer() {
    return answer;
  }

  long pid() {
    return process.pid();
  }

  /** Kills the process with SIGKILL. */
  @Override
  public void close() {
    process.destroyForcibly().onExit().join();
  }

  /** The entry point of the child process. */
  public static void main(String[] arguments) throws IOException {
    DeviceAccess access =
        arguments[1].isEmpty()
            ? new DeviceAccess.Exclusive()
            : new DeviceAccess.SharedBy(arguments[1]);
    try (var _ = FileDevice.open(Path.of(arguments[0]), access)) {
      System.out.println("held");
      System.in.read(); // Wait until the parent closes standard input or dies.
    } catch (DeviceException e) {
      System.out.println(e.failure() + " " + e.getMessage());
    }
  }
}
