package io.mirrorctl.cli;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.PipedReader;
import java.io.PipedWriter;
import java.io.PrintWriter;
import java.io.RandomAccessFile;
import java.io.StringWriter;
import java.nio.file.Path;
import java.util.List;

/**
 * A training run that lets the JVM record which classes mirrorctl loads. It starts a cluster node
 * and executes common commands against it, all in this process. The command {@code mirrorctl
 * archive-classes} starts the run. During the run, the servers listen only on the loopback address.
 */
final class ClassArchiveTrainingRun {
  private static final long DISK_BYTES = 16 << 20;

  private final Path scratch;

  private ClassArchiveTrainingRun(Path scratch) {
    this.scratch = scratch;
  }

  /**
   * Performs the training run. The only argument is a directory for all files that the run writes.
   * Exits with status 0 on success.
   */
  public static void main(String[] args) {
    OutOfMemoryExitHandler.install();
    LogSetup.enable();
    try {
      new ClassArchiveTrainingRun(Path.of(args[0])).run();
    } catch (IOException | StoreException | RuntimeException e) {
      e.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
    // Exiting stops the node as a signal would. ZooKeeper keeps running until the node has stopped.
    System.exit(0);
  }

  private void run() throws IOException, StoreException {
    String a = createDisk("a");
    String b = createDisk("b");
    String socket = path("node.sock");
    runCommand("create", "vol", a, b, "--cluster", "rehearsal", "--assume-clean");
    var zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(scratch.resolve("zookeeper")));
    startNode(
        "node",
        "--name=n",
        "--socket=" + socket,
        "--nbd=unix:" + path("node.nbd"),
        "--http=127.0.0.1:0",
        "--cluster=rehearsal",
        "--fence=none",
        "--zookeeper=" + zookeeper.connectString(),
        "--assemble=vol=%s,%s".formatted(a, b));
    for (String query :
        List.of("status", "nodes", "members", "detail vol", "why vol", "locks", "target list")) {
      runCommand((query + " --socket=" + socket).split(" "));
      runCommand((query + " --json --socket=" + socket).split(" "));
    }
    runCommand("examine", a, b);
    runCommand("examine-bitmap", a);
    runCommand("--version");
    runCommand("--help");
    runCommand("help", "status");
    runCommand("completion", "bash");
    var _ = execute(new PrintWriter(new StringWriter()), "status", "--socket=" + path("nobody"));
  }

  private String path(String name) {
    return scratch.resolve(name).toString();
  }

  private String createDisk(String name) throws IOException {
    try (var file = new RandomAccessFile(path(name), "rw")) {
      file.setLength(DISK_BYTES);
    }
    return path(name);
  }

  /** Starts the node, and returns when it is serving. */
  private static void startNode(String... arguments) throws IOException {
    var output = new PipedReader();
    var out = new PrintWriter(new PipedWriter(output), true);
    Thread.ofPlatform()
        .name("node")
        .daemon(true)
        .start(() -> {
          try (out) {
            var _ = execute(out, arguments);
          }
        });
    if (new BufferedReader(output).readLine() == null) {
      throw new IOException("the node did not start serving");
    }
  }

  private static void runCommand(String... arguments) throws IOException {
    int status = execute(new PrintWriter(new StringWriter()), arguments);
    if (status != 0) {
      throw new IOException(
          "%s exited with status %d".formatted(String.join(" ", arguments), status));
    }
  }

  private static int execute(PrintWriter out, String... arguments) {
    return Main.execute(Mirrorctl.commandLineFor(arguments).setOut(out), arguments);
  }
}
