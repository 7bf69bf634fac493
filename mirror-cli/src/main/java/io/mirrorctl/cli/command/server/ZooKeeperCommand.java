package io.mirrorctl.cli.command.server;

import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EnsembleMember;
import io.mirrorctl.dlm.zookeeper.EnsemblePorts;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.Insecure;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/**
 * The {@code zookeeper} command, which runs one server of a ZooKeeper ensemble until it receives
 * SIGTERM.
 */
@Command(
    name = "zookeeper",
    description = {
      "Run one server of a ZooKeeper ensemble, until SIGTERM.",
      "setup configures this server as the service mirrorctl-zookeeper. A server with an empty"
          + " data directory does not vote in an existing ensemble until it has synchronized."
          + " A server with damaged data sets it aside and copies the data of the other servers,"
          + " once they have committed a write without it.",
      "Every port must require a certificate, unless --insecure zookeeper is given.",
      "When it has joined a majority, or after 10 seconds, it prints one line: ready"
          + " serving=true or ready serving=false."
    })
public final class ZooKeeperCommand extends Subcommand {
  /**
   * The system property that enables the warnings of ZooKeeper's server classes. It is read when
   * the first logger is created.
   */
  public static final String SERVER_LOG_PROPERTY = "mirrorctl.log.zookeeper-server";

  /**
   * The maximum time to wait for the ZooKeeper server to join a quorum. After this time, the
   * command reports readiness even without a quorum. Because each server waits for the quorum, a
   * rolling restart takes down only one server at a time. Without a time limit, the first host to
   * boot would hang while waiting for the other hosts.
   */
  private static final Duration JOIN_TIMEOUT = Duration.ofSeconds(10);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  @Parameters(paramLabel = "FILE", description = "A standard zoo.cfg.")
  private Path file;

  @Option(names = "--check", description = "Validate the file without starting the server.")
  private boolean check;

  @Mixin private InsecureOption insecure;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {

    if (check) {
      return checkFile(console);
    }
    System.setProperty(SERVER_LOG_PROPERTY, "true");
    EnsembleMember member;
    try {
      checkConfiguration();
      member = EnsembleMember.start(file);
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
    // There is no shutdown hook: acknowledged changes are durable, and ZooKeeper's own exit status
    // must be preserved.
    BackgroundTasks.onCompletion(
        member.stopped(),
        (_, failure) -> {
          console.printFailure(
              new CommandFailure(
                  ExitCode.FAILED,
                  failure == null ? "ZooKeeper has stopped" : failure.getCause().getMessage()));
          ServerLifecycle.halt(ExitCode.FAILED.code());
        });
    Env env = Env.system();
    long deadline = env.millis() + JOIN_TIMEOUT.toMillis();
    while (!member.isRunning() || (!member.isServing() && env.millis() < deadline)) {
      env.sleep(POLL_INTERVAL);
    }
    ServerLifecycle.serve("ready serving=" + member.isServing(), console);
    return ExitCode.DONE;
  }

  private void checkConfiguration() throws IOException {
    EnsembleMember.check(file);
    List<String> remedies = EnsemblePorts.missingProtections(file);
    if (!remedies.isEmpty() && !insecure.protocols().contains(Insecure.ZOOKEEPER)) {
      throw usage(
          "%s has ports that need no certificate, so every host that can reach them could change the cluster's state. To close them, %s. To accept the risk, add --insecure zookeeper",
          file, String.join("; ", remedies));
    }
  }

  private ExitCode checkFile(Console console) throws IOException {
    try {
      checkConfiguration();
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
    console.print(
        CommandOutputReport.builder()
            .line("A ZooKeeper server can start with this configuration.")
            .data("usable", true)
            .build());
    return ExitCode.DONE;
  }
}
