package io.mirrorctl.cli.upgrade;

import io.mirrorctl.attach.AttachmentReloader;
import io.mirrorctl.attach.AttachmentReloader.Supervisor;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.versions.HostService;
import io.mirrorctl.node.daemon.versions.HostServices;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.time.Duration;
import java.util.List;

/** The running processes of mirrorctl on this host. */
interface HostProcesses {
  /** Returns the processes, each with whether it runs the installed program. */
  List<HostService> scan() throws IOException;

  /** Returns the supervisors of the attached arrays. */
  List<Supervisor> supervisors() throws IOException;

  /** Begins a reload; see {@link AttachmentReloader#reload}. */
  boolean reload(Supervisor supervisor) throws IOException, InterruptedException;

  /** Returns the iSCSI targets of a node. */
  List<TargetStatus> targets(NodeClient node) throws IOException, InterruptedException;

  /** Returns the time of a monotonic clock. */
  long millis();

  /** Waits before a check is repeated. */
  void pause() throws InterruptedException;

  /** The real processes. */
  record Live(Env env) implements HostProcesses {
    @Override
    public List<HostService> scan() throws IOException {
      return HostServices.ofThisProgram().scan();
    }

    @Override
    public List<Supervisor> supervisors() throws IOException {
      return AttachmentReloader.supervisors();
    }

    @Override
    public boolean reload(Supervisor supervisor) throws IOException, InterruptedException {
      return AttachmentReloader.reload(supervisor, env);
    }

    @Override
    public List<TargetStatus> targets(NodeClient node) throws IOException, InterruptedException {
      return node.call(new NodeRequest.Targets());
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
