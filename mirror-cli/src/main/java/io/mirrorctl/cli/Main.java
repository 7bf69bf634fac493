package io.mirrorctl.cli;

import io.mirrorctl.attach.PrctlIoFlusherFlag;
import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.cli.attach.AttachServiceMain;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.host.EnvironmentFileChecker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ExitCode;
import java.io.PrintWriter;
import java.nio.file.Path;
import java.util.List;
import picocli.CommandLine;

/** The entry point of the {@code mirrorctl} command. */
public final class Main {
  private Main() {}

  public static void main(String[] args) {
    if (servesWriteback(List.of(args))) {
      PrctlIoFlusherFlag.markProcess(); // This call may restart the JVM, so it comes first.
    }
    prepareProcess(outlivesUpgrades(List.of(args)));
    if (args.length == 2 && args[0].equals(AttachWorkerMain.COMMAND)) {
      AttachWorkerMain.run(Path.of(args[1]));
    }
    if (args.length > 0 && args[0].equals(AttachServiceMain.COMMAND)) {
      AttachServiceMain.execute(List.of(args).subList(1, args.length));
    }
    checkEnvironmentFile();
    CommandLine commandLine = Mirrorctl.commandLineFor(args);
    // Standard output, which scripts read, is reserved for the command; ZooKeeper's server would
    // otherwise print there too. The writer wraps the stream directly, so that it detects write
    // errors.
    commandLine.setOut(new PrintWriter(System.out, true, System.out.charset()));
    System.setOut(System.err);
    System.exit(execute(commandLine, args));
  }

  /**
   * Prepares the logging and the memory handling of a process that the launcher has started.
   *
   * @param outlivesUpgrades whether the process may still run when its files have been replaced
   */
  public static void prepareProcess(boolean outlivesUpgrades) {
    OutOfMemoryExitHandler.install();
    LogSetup.enable();
    // Otherwise, the JVM prints a four-line warning about Netty that users cannot act on.
    System.getProperties().putIfAbsent("io.netty.noUnsafe", "true");
    if (outlivesUpgrades) {
      InstalledFilePinner.pin(Env.system());
      HeapTrimmer.install(Env.system());
    }
  }

  /** Exits if systemd has dropped a setting of the service that this process belongs to. */
  private static void checkEnvironmentFile() {
    String file = System.getenv(EnvironmentFileChecker.VARIABLE);
    if (file != null) {
      EnvironmentFileChecker.check(Path.of(file))
          .ifPresent(message -> {
            System.err.println("mirrorctl: " + message);
            System.exit(ExitCode.USAGE.code());
          });
    }
  }

  private static String subcommand(List<String> args) {
    return args.stream().filter(word -> !word.startsWith("-")).findFirst().orElse("");
  }

  private static boolean outlivesUpgrades(List<String> args) {
    return switch (subcommand(args)) {
      case "zookeeper", "order-shutdown", "soak", "bench", AttachWorkerMain.COMMAND -> true;
      case AttachServiceMain.COMMAND -> true;
      default -> servesWriteback(args) || args.contains("monitor");
    };
  }

  /** Returns whether the kernel might depend on this process to write back dirty pages. */
  static boolean servesWriteback(List<String> args) {
    return switch (subcommand(args)) {
      case "node", "serve-disk" -> true;
      case "attach" -> args.stream().anyMatch(word -> word.startsWith("--foreground"));
      case AttachServiceMain.COMMAND ->
          args.equals(List.of(AttachServiceMain.COMMAND, AttachServiceMain.RUN));
      default -> false;
    };
  }

  static int execute(CommandLine commandLine, String... args) {
    try {
      return commandLine.execute(args);
    } catch (OutOfMemoryError e) {
      System.err.println("mirrorctl: out of memory: " + e.getMessage());
      return ExitCode.NO_MEMORY.code();
    }
  }
}
