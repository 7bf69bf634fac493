package io.mirrorctl.it;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.io.Writer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/** A qemu-io process that has an export open and executes commands one at a time. */
final class QemuIo implements AutoCloseable {
  private static final String MARK = "no-such-command-";
  private static final String END = "";
  private static final long TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(TestTimeout.SECONDS);

  private final Process process;
  private final Writer input;
  private final BlockingQueue<String> output = new LinkedBlockingQueue<>();
  private int commands;

  private QemuIo(Process process) {
    this.process = process;
    this.input = process.outputWriter(UTF_8);
    Thread.ofVirtual().start(this::readOutput);
  }

  /** Opens an export as a guest disk, without a host cache. */
  static QemuIo open(String uri) {
    HostPrerequisites.requirePrograms("stdbuf", "qemu-io");
    try {
      return new QemuIo(
          new ProcessBuilder("stdbuf", "-oL", "qemu-io", "-f", "raw", "-t", "none", uri)
              .redirectErrorStream(true)
              .start());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private void readOutput() {
    try (var lines = new BufferedReader(new InputStreamReader(process.getInputStream(), UTF_8))) {
      lines.lines().filter(line -> !line.equals(END)).forEach(output::add);
    } catch (IOException | UncheckedIOException e) {
      // The process was killed.
    }
    output.add(END);
  }

  /** Runs a command, which must succeed. A read with {@code -P} must also match the pattern. */
  void run(String command) throws IOException, InterruptedException {
    input.write(command + "\n");
    List<String> printed = outputUpTo(MARK + ++commands);
    String all = String.join("\n", printed);
    if (all.contains("failed") || all.contains("error") || all.contains("not found")) {
      throw new AssertionError("%s: %s".formatted(command, all));
    }
    boolean transfersData = command.startsWith("write") || command.startsWith("read");
    if (transfersData && !all.contains("bytes at offset")) {
      throw new AssertionError("%s did nothing: %s".formatted(command, all));
    }
  }

  /**
   * Reads output up to a marker. qemu-io prints nothing when a flush completes, but it does report
   * unknown commands. It may also process buffered input only when more input arrives.
   */
  private List<String> outputUpTo(String mark) throws IOException, InterruptedException {
    List<String> printed = new ArrayList<>();
    long since = System.nanoTime();
    while (System.nanoTime() - since < TIMEOUT_NANOS) {
      input.write(mark + "\n");
      input.flush();
      String line = output.poll(50, TimeUnit.MILLISECONDS);
      for (; line != null; line = output.poll()) {
        if (line.equals(END)) {
          throw new AssertionError("qemu-io has ended: " + printed);
        }
        if (line.contains("\"" + mark + "\"")) {
          return printed;
        }
        if (!line.contains(MARK)) {
          printed.add(line);
        }
      }
    }
    throw new AssertionError("qemu-io does not answer: " + printed);
  }

  /** Closes the disk as a guest does when it shuts down. */
  void quit() throws IOException {
    input.write("quit\n");
    input.close();
    process.onExit().join();
  }

  @Override
  public void close() {
    Tool.killTree(process);
  }
}
