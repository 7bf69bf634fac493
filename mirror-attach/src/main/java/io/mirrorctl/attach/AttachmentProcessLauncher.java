package io.mirrorctl.attach;

import com.google.common.base.Splitter;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.process.JavaCommandLine;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * Runs {@code mirrorctl attach --foreground} as a background process, with the same Java runtime
 * and classes as this process.
 */
public final class AttachmentProcessLauncher {
  private static final String ERROR_PREFIX = "mirrorctl: ";
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /**
   * The JVM options of the supervisor. By default, Java starts child processes through a helper
   * program, which an upgrade might replace. These options select the FORK launch mechanism, which
   * does not use the helper program.
   */
  private static final List<String> SUPERVISOR_OPTIONS =
      List.of("-XX:TieredStopAtLevel=1", "-Djdk.lang.Process.launchMechanism=FORK");

  private AttachmentProcessLauncher() {}

  /**
   * Starts the background process and waits until the device exists. If this process is terminated
   * in the meantime, the background process is terminated too.
   *
   * @param notes receives the reason if the background process has to wait
   * @throws CommandException if the background process fails; the exception carries that process's
   *     error message
   */
  public static void start(BlockDeviceAttachment.Request request, Consumer<String> notes)
      throws IOException, InterruptedException {
    String name = request.array();
    Path directory = AttachmentStateRecord.createDirectory(name);
    // Other commands may be starting an attachment at the same time.
    Path log = Files.createTempFile(directory, "log", "");
    // The new process inherits the I/O flusher flag of this thread.
    boolean _ = PrctlIoFlusherFlag.markCurrentThread();
    try {
      Process process =
          ExternalProgramRunner.builder(command(request))
              .directory(
                  new File(
                      // Use the root directory, so that the process does not prevent the current
                      // directory from being unmounted.
                      "/"))
              .redirectErrorStream(false)
              .redirectError(log.toFile())
              .start();
      process.getOutputStream().close();
      var shutdownHook = new Thread(process::destroy, "mirror-attach-end");
      Runtime.getRuntime().addShutdownHook(shutdownHook);
      try (BufferedReader output = process.inputReader()) {
        reportWaitReasons(process, output, log, notes);
        // The ready line is the only thing that the process prints on standard output.
        if (output.readLine() == null) {
          throw failure(name, process.waitFor(), log);
        }
      }
      boolean _ = Runtime.getRuntime().removeShutdownHook(shutdownHook);
      Files.move(log, directory.resolve("log"), StandardCopyOption.REPLACE_EXISTING);
    } finally {
      Files.deleteIfExists(log);
    }
  }

  private static void reportWaitReasons(
      Process process, BufferedReader output, Path log, Consumer<String> notes)
      throws IOException, InterruptedException {
    String lastReported = "";
    while (!output.ready() && !process.waitFor(POLL_INTERVAL.toMillis(), TimeUnit.MILLISECONDS)) {
      String last = Files.readString(log).lines().reduce("", (_, line) -> line);
      int from = last.indexOf(BlockDeviceAttachment.WAITING_MESSAGE);
      if (from >= 0 && !last.equals(lastReported)) {
        notes.accept(last.substring(from));
        lastReported = last;
      }
    }
  }

  /**
   * Returns the JVM options for a process of an attachment, followed by the user's options from
   * {@code MIRRORCTL_JAVA_OPTS}.
   */
  static List<String> javaOptions(List<String> specific) {
    List<String> options = new ArrayList<>(List.of(JavaCommandLine.SERIAL_GC, "-Xlog:disable"));
    options.addAll(specific);
    options.addAll(JavaCommandLine.SMALL_HEAP_OPTIONS);
    options.addAll(
        Splitter.on(' ')
            .omitEmptyStrings()
            .splitToList(System.getenv().getOrDefault("MIRRORCTL_JAVA_OPTS", "")));
    return options;
  }

  /**
   * Returns the command line for the background process. The process runs in its own session, so it
   * keeps running after the terminal is closed.
   */
  private static List<String> command(BlockDeviceAttachment.Request request) {
    List<String> command =
        new ArrayList<>(
            List.of("attach", request.array(), "--foreground", "--via", request.via().name()));
    request.nodes().forEach(node -> command.addAll(List.of("--nbd", node.toString())));
    addPathOption(command, "--at", request.mountPoint());
    if (!request.mountOptions().isEmpty()) {
      command.addAll(List.of("--mount-options", request.mountOptions()));
    }
    if (request.waitForNode()) {
      command.add("--wait");
    }
    request.sharing().ifPresent(sharing -> command.addAll(sharing.toArguments()));
    addPathOption(command, "--disk-tls-ca", request.tls().authorities());
    addPathOption(command, "--disk-tls-cert", request.tls().certificate());
    addPathOption(command, "--disk-tls-key", request.tls().key());
    List<String> process = new ArrayList<>(List.of("setsid"));
    process.addAll(JavaCommandLine.command(javaOptions(SUPERVISOR_OPTIONS), command));
    return process;
  }

  private static void addPathOption(List<String> command, String option, Optional<Path> file) {
    file.ifPresent(path -> command.addAll(List.of(option, path.toAbsolutePath().toString())));
  }

  private static CommandException failure(String array, int status, Path log) throws IOException {
    ExitCode code =
        Arrays.stream(ExitCode.values())
            .filter(one -> one.code() == status)
            .findFirst()
            .orElse(ExitCode.FAILED);
    String output = Files.readString(log).strip();
    String reason =
        output
            .lines()
            .filter(line -> line.startsWith(ERROR_PREFIX))
            .reduce((_, last) -> last)
            .map(line -> line.substring(ERROR_PREFIX.length()))
            .orElseGet(() ->
                "%s: the attachment process exited with status %d: %s"
                    .formatted(
                        array,
                        status,
                        output.isEmpty()
                            ? "it printed no message; is there free space in "
                                + log.getParent()
                                + "?"
                            : output));
    return new CommandException(code, reason);
  }
}
