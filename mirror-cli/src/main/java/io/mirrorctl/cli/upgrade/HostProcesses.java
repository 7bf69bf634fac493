package io.mirrorctl.cli.upgrade;

import io.mirrorctl.attach.AttachmentReloader;
import io.mirrorctl.attach.AttachmentReloader.Supervisor;
import io.mirrorctl.attach.BlockDeviceBackend;
import io.mirrorctl.attach.BlockDeviceBackendSelector;
import io.mirrorctl.attach.SystemdDescriptorStore;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.versions.HostService;
import io.mirrorctl.node.daemon.versions.HostServices;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.FutureTask;

/** The running processes of mirrorctl on this host. */
interface HostProcesses {
  /** Returns the processes, each with whether it runs the installed program and libraries. */
  List<HostService> scan() throws IOException;

  /** Returns the processes of the system's installation too, which this program need not be. */
  List<HostService> scanSystem() throws IOException;

  /** Returns the supervisors of the attached arrays. */
  List<Supervisor> supervisors() throws IOException;

  /** Returns whether the devices of the attach service would survive the end of its supervisor. */
  boolean attachmentsSurviveRestart() throws IOException;

  /** Returns why an attachment on this host needs {@code --via nbd}, if it does. */
  Optional<String> whyNbdMustBeRequested();

  /** Begins a reload; see {@link AttachmentReloader#reload}. */
  void reload(Supervisor supervisor) throws IOException, InterruptedException;

  /** Sends a request to a node, and waits a limited time for the response. */
  <A> A ask(NodeClient node, NodeRequest<A> request) throws IOException, InterruptedException;

  /** Returns whether a node runs a release that lacks verified reads and the closed defaults. */
  default boolean runsRelease06OrEarlier(NodeClient node) throws IOException, InterruptedException {
    try {
      return !ask(node, new NodeRequest.VerifiesReads());
    } catch (CommandException e) {
      if (e.code() != ExitCode.USAGE) {
        throw e;
      }
      return true;
    }
  }

  /** Returns the time of a monotonic clock. */
  long millis();

  /** Waits before a check is repeated. */
  void pause() throws InterruptedException;

  /**
   * The real processes.
   *
   * @param nodeTimeout the limit for a request, because a node that is waiting for ZooKeeper
   *     accepts a connection, but never responds
   */
  record Live(Env env, Duration nodeTimeout) implements HostProcesses {
    @Override
    public List<HostService> scan() throws IOException {
      return HostServices.ofThisProgram().scanWithLibraries();
    }

    @Override
    public List<HostService> scanSystem() throws IOException {
      return HostServices.ofSystem().scan();
    }

    @Override
    public boolean attachmentsSurviveRestart() throws IOException {
      return SystemdDescriptorStore.holdsAllDevices();
    }

    @Override
    public Optional<String> whyNbdMustBeRequested() {
      Optional<String> reason = refusalOf(Optional.empty());
      return reason.filter(_ -> refusalOf(Optional.of(BlockDeviceBackend.NBD)).isEmpty());
    }

    private static Optional<String> refusalOf(Optional<BlockDeviceBackend> requested) {
      try {
        var _ = BlockDeviceBackendSelector.select(requested, _ -> {});
        return Optional.empty();
      } catch (CommandException e) {
        return Optional.ofNullable(e.getMessage());
      }
    }

    @Override
    public List<Supervisor> supervisors() throws IOException {
      return AttachmentReloader.supervisors();
    }

    @Override
    public void reload(Supervisor supervisor) throws IOException, InterruptedException {
      AttachmentReloader.reload(supervisor, env);
    }

    @Override
    public <A> A ask(NodeClient node, NodeRequest<A> request)
        throws IOException, InterruptedException {
      var query = new FutureTask<>(() -> node.call(request));
      env.io().execute(query);
      try {
        return Await.response(query, nodeTimeout, "querying the node");
      } catch (IOException e) {
        // Callers recognize an older release by the exit status.
        throw e.getCause() instanceof CommandException refusal ? refusal : e;
      } finally {
        query.cancel(true);
      }
    }

    @Override
    public long millis() {
      return env.millis();
    }

    @Override
    public void pause() throws InterruptedException {
      env.sleep(Duration.ofMillis(250));
    }
  }
}
