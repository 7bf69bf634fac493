package io.mirrorctl.kubernetes;

import io.fabric8.kubernetes.client.KubernetesClient;
import io.grpc.ManagedChannel;
import io.grpc.inprocess.InProcessChannelBuilder;
import io.grpc.inprocess.InProcessServerBuilder;
import io.mirrorctl.cli.Main;
import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.host.KubernetesSettings;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.controller.ControllerService;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.eviction.PodEviction;
import io.mirrorctl.kubernetes.node.NodeService;
import io.mirrorctl.kubernetes.proto.ControllerGrpc;
import io.mirrorctl.kubernetes.reconcile.Reconcilers;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.process.SystemdNotifier;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CountDownLatch;

/**
 * The internal command {@code mirrorctl csi-service}. The launcher starts it with a class path of
 * its own, so that no other command loads gRPC or the Kubernetes client.
 *
 * <ul>
 *   <li>{@code run} runs the driver. It serves the kubelet even while the API server or the node is
 *       down.
 *   <li>{@code check} checks the driver's permissions in Kubernetes.
 * </ul>
 *
 * <p>The name of a file with other settings than the stored ones may follow.
 */
public final class CsiServiceMain {
  /** The system property in which the launcher passes the path of the shipped manifest. */
  private static final String MANIFEST_PROPERTY = "mirrorctl.manifest";

  private CsiServiceMain() {}

  /** Executes the command line, whose first word is {@code csi-service}, and exits the process. */
  public static void main(String[] args) {
    String action = args.length == 2 || args.length == 3 ? args[1] : "";
    Path file = Path.of(args.length == 3 ? args[2] : KubernetesSettings.FILE);
    Main.prepareProcess(action.equals("run"));
    // gRPC logs through java.util.logging, whose default format has two lines.
    System.setProperty("java.util.logging.SimpleFormatter.format", "%4$s %3$s: %5$s%6$s%n");
    try {
      switch (action) {
        case "run" -> run(KubernetesSettings.read(file), Env.system());
        case "check" ->
            ApiServerAccess.check(
                KubernetesSettings.read(file), Path.of(System.getProperty(MANIFEST_PROPERTY)));
        default ->
            throw new CommandException(
                ExitCode.USAGE,
                "csi-service is internal to the systemd units; use mirrorctl setup --kubernetes instead");
      }
    } catch (IOException | InterruptedException | RuntimeException e) {
      exit(e);
    }
    ServerLifecycle.halt(ExitCode.DONE.code());
  }

  private static void exit(Exception cause) {
    CommandFailure failure = CommandFailure.of(cause);
    System.err.println("mirrorctl: " + failure.text());
    ServerLifecycle.halt(failure.code().code());
  }

  private static void run(KubernetesSettings settings, Env env)
      throws IOException, InterruptedException {
    var node = new NodeClient(ControlSocketFile.defaultClientPath());
    var driver = new Driver(settings.cluster(), settings.host(), node, env);
    KubernetesClient client = ApiServerAccess.client(settings);
    var controller = new ControllerService(driver);
    PodEviction eviction = PodEviction.start(client, driver);
    CsiSocket socket =
        CsiSocket.open(
            settings.socket(), List.of(controller, new NodeService(driver, eviction)), env);
    Reconcilers reconcilers =
        Reconcilers.start(client, ControllerGrpc.newBlockingStub(connect(controller, env)), driver);
    ServerLifecycle.onShutdown(() -> {
      try (socket;
          eviction;
          reconcilers) {
        // The socket closes last, so that another host takes over while the calls finish.
      } catch (IOException | RuntimeException e) {
        exit(e);
      }
      ServerLifecycle.halt(ExitCode.DONE.code());
    });
    SystemdNotifier manager = SystemdNotifier.ofEnvironment();
    manager.notifyReady("serving " + settings.socket());
    manager.startWatchdog(env);
    new CountDownLatch(1).await();
  }

  /** Returns a channel to a service of this process, which lasts as long as the process. */
  private static ManagedChannel connect(ControllerService controller, Env env) throws IOException {
    InProcessServerBuilder.forName(Driver.NAME)
        .executor(env::ioWhenPossible)
        .addService(controller)
        .build()
        .start();
    return InProcessChannelBuilder.forName(Driver.NAME).directExecutor().build();
  }
}
