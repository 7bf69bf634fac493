package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.AttachmentDetacher;
import io.mirrorctl.attach.AttachmentOwner;
import io.mirrorctl.attach.AttachmentService;
import io.mirrorctl.attach.AttachmentServiceClient;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.FailoverSupervisor;
import io.mirrorctl.attach.failover.PodLease;
import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.process.SystemdNotifier;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The internal command with which systemd units run and control the {@link AttachmentService}. It
 * does without the command-line parser, because every array waits while the service restarts.
 *
 * <ul>
 *   <li>{@code run} runs the service.
 *   <li>{@code reload} replaces its worker.
 *   <li>{@code stop NAME} detaches an array that its unit has attached.
 *   <li>{@code stop} detaches all arrays of the service.
 * </ul>
 */
public final class AttachServiceMain {
  /** The name of the command. */
  public static final String COMMAND = "attach-service";

  /** The action that runs the service. */
  public static final String RUN = "run";

  /** After this time, a volume that is still being written back is detached like any other. */
  private static final Duration POD_RELEASE_TIMEOUT = Duration.ofMinutes(2);

  private AttachServiceMain() {}

  /** Executes the command, and then exits the process. */
  public static void execute(List<String> arguments) {
    Env env = Env.system();
    ExitCode code = ExitCode.DONE;
    try {
      AttachmentStateRecord.requireRoot();
      switch (arguments.isEmpty() ? "" : arguments.getFirst()) {
        case RUN -> run(env);
        case "reload" -> new AttachmentServiceClient(env).reload();
        case "stop" -> code = stop(arguments.subList(1, arguments.size()), env);
        default ->
            throw new CommandException(
                ExitCode.USAGE,
                COMMAND + " is internal to the systemd units; use mirrorctl attach instead");
      }
    } catch (IOException | InterruptedException | RuntimeException e) {
      code = report(e);
    }
    ServerLifecycle.halt(code.code());
  }

  private static ExitCode report(Exception e) {
    CommandFailure failure = CommandFailure.of(e);
    System.err.println("mirrorctl: " + failure.text());
    return failure.code();
  }

  private static void run(Env env) throws IOException, InterruptedException {
    var service = new AttachmentService(env);
    FailoverSupervisor.start(
        service,
        AttachServiceMain::discover,
        config -> new FailoverIdentity(HostSystem.local(), config, HostName.local()).enrollment(),
        new FailoverInstallation(HostSystem.local()),
        env);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> onSignal(service), "mirror-shutdown"));
    SystemdNotifier manager = SystemdNotifier.ofEnvironment();
    service.run(() -> {
      manager.notifyReady("mirrorctl attach --list shows the arrays");
      manager.startWatchdog(env);
    });
  }

  private static FailoverConfig.Nodes discover(Path socket, String array)
      throws IOException, InterruptedException {
    var node = new NodeClient(socket);
    // A node that does not run the array would list only itself.
    var _ = node.call(new NodeRequest.Detail(array));
    return AttachNodeList.query(node, array).forFailover();
  }

  /** Detaches the arrays, unless systemd is going to pass them to a new supervisor. */
  private static void onSignal(AttachmentService service) {
    if (System.getenv("NOTIFY_SOCKET") == null || isInFinalShutdownStage()) {
      service.detachAll();
      ServerLifecycle.halt(ExitCode.DONE.code());
    }
  }

  /** Returns whether the units have been skipped, as {@code systemctl reboot --force} does. */
  private static boolean isInFinalShutdownStage() {
    try {
      return Files.readString(Path.of("/proc/1/comm")).startsWith("systemd-shutdow");
    } catch (IOException e) {
      return false;
    }
  }

  /** Releases the volumes that pods still hold, so that those pods move to other hosts. */
  private static void releasePodVolumes(Env env) throws IOException {
    PodLease.all().stream()
        .map(lease -> CompletableFuture.runAsync(() -> release(lease, env), env.ioOrHere()))
        .toList()
        .forEach(CompletableFuture::join);
  }

  private static void release(PodLease lease, Env env) {
    try {
      var _ = lease.release(PodLease.Release.SHUTDOWN, POD_RELEASE_TIMEOUT, env);
    } catch (IOException | InterruptedException e) {
      var _ = report(e);
    }
  }

  private static ExitCode stop(List<String> names, Env env) throws IOException {
    if (names.isEmpty() && !"timeout".equals(System.getenv("SERVICE_RESULT"))) {
      releasePodVolumes(env);
    }
    List<AttachmentStateRecord> attachments =
        AttachmentStateRecord.all().stream()
            .filter(attachment -> names.isEmpty() || names.contains(attachment.name()))
            .filter(attachment ->
                attachment
                    .service()
                    .filter(entry -> names.isEmpty() || entry.owner() == AttachmentOwner.UNIT)
                    .isPresent())
            .toList();
    var advanced = new AtomicBoolean(true);
    var _ = ServerLifecycle.extendStopTimeout(() -> advanced.getAndSet(false));
    return attachments.stream()
        .map(one -> CompletableFuture.supplyAsync(() -> stop(one, advanced, env), env.ioOrHere()))
        .toList()
        .stream()
        .map(CompletableFuture::join)
        .reduce(ExitCode.DONE, (first, second) -> first == ExitCode.DONE ? second : first);
  }

  private static ExitCode stop(AttachmentStateRecord attachment, AtomicBoolean advanced, Env env) {
    String prefix = "mirrorctl: note: " + attachment.name() + ": ";
    var detacher =
        new AttachmentDetacher(
            attachment, text -> System.err.println(prefix + TerminalTextEscaper.escape(text)), env);
    try {
      // After the stop timeout, systemd would kill a supervisor that had only this array.
      if ("timeout".equals(System.getenv("SERVICE_RESULT"))) {
        System.err.println(prefix + "the stop has timed out, so unwritten data is discarded");
        detacher.abort();
      } else {
        detacher.stop(() -> advanced.set(true));
      }
      return ExitCode.DONE;
    } catch (IOException | InterruptedException e) {
      return report(e);
    }
  }
}
