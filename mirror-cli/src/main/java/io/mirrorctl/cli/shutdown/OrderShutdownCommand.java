package io.mirrorctl.cli.shutdown;

import io.mirrorctl.attach.AttachmentWritebackWaiter;
import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cluster.WitnessVoter;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.FileInSyncRecordStore;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardWatchEventKinds;
import java.nio.file.WatchKey;
import java.nio.file.WatchService;
import java.util.HashSet;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Supplier;
import picocli.CommandLine.Command;
import picocli.CommandLine.Parameters;

/**
 * The {@code order-shutdown} command, which is the process of {@code mirrorctl-shutdown.service}.
 * It runs all the time, because starting Java and connecting to ZooKeeper would take longer than
 * the other hosts wait for an announcement. For the same reason, the units send their requests as
 * files, which a shell can create: a unit creates one, and waits until it has been deleted.
 */
@Command(
    name = "order-shutdown",
    description = {
      "Let this host shut down at the same time as others.",
      "The service mirrorctl-shutdown runs this command automatically. When the host shuts down,"
          + " the command announces that to each cluster that is configured in /etc/mirrorctl."
          + " Among the announcing hosts, attachments then stop first, then nodes, and then disk"
          + " servers and ZooKeeper. On a host without a cluster, the command exits immediately.",
      "On a witness, the command also records which disks are in sync, so that one of two nodes"
          + " can start an array without the other."
    })
public final class OrderShutdownCommand extends Subcommand {
  private static final long RECHECK_SECONDS = 2;

  /** The states in which {@code systemctl is-system-running} rules out a shutdown. */
  private static final Set<String> RUNNING_STATES =
      Set.of("initializing", "starting", "running", "degraded", "maintenance");

  @Parameters(
      paramLabel = "DIR",
      description = "The directory in which the shutdown units create their requests.")
  private Path directory;

  private final HostSystem host = HostSystem.local();
  private final Set<String> accepted = new HashSet<>();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (!Files.isDirectory(directory)) {
      throw usage("%s is not a directory; start the service mirrorctl-shutdown instead", directory);
    }
    Env env = Env.system();
    Loop loop = env.loops().start("shutdown", (_, failure) -> fail(failure, console));
    var coordinator =
        new HostShutdownCoordinator(
            HostName.local(), () -> AttachmentWritebackWaiter.awaitWriteback(env), loop, env);
    serve(coordinator, console);
    return ExitCode.DONE;
  }

  /** Returns if the host belongs to no cluster. */
  private void serve(HostShutdownCoordinator coordinator, Console console)
      throws IOException, InterruptedException {
    var clusters = new HostClusters(host, root());
    Env env = Env.system();
    var copies =
        new FileInSyncRecordStore(
            Optional.of(host.path(HostSystem.STATE_DIRECTORY).resolve("witness")), env);
    Consumer<Store> report = _ -> console.note("connected to ZooKeeper");
    Consumer<Store> vote =
        report.andThen(store -> WitnessVoter.start(store, HostName.local(), copies, env.io()));
    boolean witness = false;
    try (WatchService requests = directory.getFileSystem().newWatchService()) {
      directory.register(requests, StandardWatchEventKinds.ENTRY_CREATE);
      while (true) {
        if (!coordinator.isAnnounced()) {
          Set<ZooKeeperOptions> current = clusters.read();
          if (current.isEmpty()) {
            return;
          }
          if (witness != clusters.isWitness()) {
            witness = clusters.isWitness();
            coordinator.setClusters(Set.of(), vote); // A voter runs as long as its session.
          }
          coordinator.setClusters(current, witness ? vote : report);
        }
        accept("announce", coordinator::announce, console);
        accept("nodes", coordinator::beforeNodesStop, console);
        accept("servers", coordinator::beforeServersStop, console);
        WatchKey key = requests.poll(RECHECK_SECONDS, TimeUnit.SECONDS);
        if (key != null) {
          var _ = key.pollEvents();
          key.reset();
        } else if (coordinator.isAnnounced() && isShutdownCancelled()) {
          // The restart also starts the units again that the shutdown has already stopped.
          throw new CommandException(
              ExitCode.FAILED,
              "the shutdown was cancelled, so this service exits to withdraw its announcement;"
                  + " systemd starts it again");
        }
      }
    }
  }

  private void accept(String name, Supplier<CompletableFuture<Void>> step, Console console) {
    Path request = directory.resolve(name);
    if (Files.exists(request) && accepted.add(name)) {
      BackgroundTasks.onSuccess(
          step.get(),
          _ -> {
            try {
              Files.deleteIfExists(request);
            } catch (IOException e) {
              fail(e, console);
            }
          });
    }
  }

  private boolean isShutdownCancelled() {
    try {
      return RUNNING_STATES.contains(host.systemd().hostState());
    } catch (IOException e) {
      return false;
    }
  }

  /** Exits, whereupon systemd removes the directory, which releases the waiting units. */
  private static void fail(Throwable failure, Console console) {
    console.printFailure(CommandFailure.of(failure));
    ServerLifecycle.halt(ExitCode.FAILED.code());
  }
}
