package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.Publications;
import io.mirrorctl.attach.SuspendedAttachment;
import io.mirrorctl.attach.failover.PodLease;
import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code detach} command, which unmounts an attached array and removes its block device. */
@Command(
    name = "detach",
    description = {
      "Unmount an attached array, and remove its block device.",
      "With --host and --force, revoke the shared attachment of any host instead. The command"
          + " succeeds only when that host can no longer write, so it can serve as a fence."
    })
public final class DetachCommand extends DiskSubcommand {
  @Parameters(paramLabel = "NAME", description = "The array, or a snapshot as VOLUME@NAME.")
  private String name;

  @Option(
      names = "--force",
      description =
          "Detach the array even if no node responds or a program is using it. Data that has"
              + " not been written back is lost.")
  private boolean force;

  @Option(
      names = "--forget",
      description =
          "Also reverse attach --at-boot or --failover, so that the array stays detached.")
  private boolean forget;

  @Option(
      names = "--host",
      paramLabel = "HOST",
      description =
          "Revoke the shared attachment of this host, as mirrorctl status names it. Its device"
              + " fails every request from then on. This option requires --force.")
  private Optional<String> host;

  @Option(
      names = "--nbd",
      paramLabel = "ADDR",
      description =
          "With --host, the NBD address of a node that serves the array. Repeat this option to"
              + " list several nodes. Default: the node at --socket, and the other nodes of its"
              + " cluster.")
  private List<String> nbd = new ArrayList<>();

  @Option(
      names = "--socket",
      paramLabel = "PATH",
      description =
          "With --host, the node's control socket. Default: $MIRRORCTL_SOCKET, or the standard"
              + " path.")
  private Optional<Path> socket;

  @Option(
      names = "--timeout",
      paramLabel = "TIME",
      description = "With --host, fail if the host's writes have not ended by then. Default: 2m.")
  private Optional<String> timeout;

  @Override
  protected NodeClient node() {
    return new NodeClient(socket.orElseGet(ControlSocketFile::defaultClientPath).toAbsolutePath());
  }

  private ExitCode revoke(String victim, Console console) throws IOException, InterruptedException {
    String array = array(name);
    if (victim.isBlank() || victim.length() > SharedAccess.MAX_HOST_LENGTH) {
      throw usage("--host requires the name of a host, as mirrorctl status shows it");
    }
    if (forget) {
      throw usage("--host cannot be combined with --forget; run detach --forget on that host");
    }
    if (!force) {
      throw usage(
          "--host requires --force, because all I/O of that host fails, and the data that it has not written is lost; to detach it cleanly, run mirrorctl detach %s on that host",
          array);
    }
    Duration limit =
        parseArgument(() -> DurationOptionParser.parse("--timeout", timeout.orElse("2m")));
    AttachNodeList nodes = AttachNodeList.of(nbd, diskTls(), this::node, array, false, console);
    new HostRevoker(array, nodes, text -> console.note("%s: %s", array, text), Env.system())
        .revoke(victim, limit);
    console.print(
        CommandOutputReport.builder()
            .data("name", array)
            .data("host", victim)
            .data("detached", true)
            .line("%s: %s can no longer write".formatted(array, victim))
            .build());
    return ExitCode.DONE;
  }

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (host.isPresent()) {
      return revoke(host.get(), console);
    }
    if (!nbd.isEmpty()
        || socket.isPresent()
        || timeout.isPresent()
        || !diskTls().equals(NbdClientTls.DEFAULT)) {
      throw usage("--nbd, --socket, --timeout and the TLS options require --host");
    }
    AttachmentStateRecord.requireRoot();
    Consumer<String> notes = text -> console.note("%s: %s", name, text);
    if (SnapshotName.isSnapshot(name)) {
      var _ = parseArgument(() -> SnapshotName.parse(name));
      AttachmentStateRecord.find(name)
          .orElseThrow(() ->
              new CommandException(
                  ExitCode.FAILED,
                  name
                      + ": the snapshot is not attached on this host; mirrorctl attach --list shows the attachments"))
          .detach(force, notes, Env.system());
      return printDetached(console);
    }
    var boot = new SystemdMountConfig(HostSystem.local(), array(name));
    requireNoPods();
    // Checking the data after an interrupted rollback takes an attachment, and must keep the
    // record.
    boolean wasSuspended =
        (forget || AttachmentStateRecord.find(name).isEmpty()) && SuspendedAttachment.discard(name);
    boolean removesUnits = forget && boot.exists();
    var failover = new FailoverDetach(HostSystem.local(), name, notes, Env.system());
    boolean hasFailover = failover.isInstalled();
    if (hasFailover) {
      failover.leave(force);
    }
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(name);
    if (attached.isPresent()) {
      attached.get().detach(force, notes, Env.system());
    } else if (!removesUnits && !hasFailover && !wasSuspended) {
      throw new CommandException(
          ExitCode.FAILED,
          name
              + ": the array is not attached on this host; mirrorctl attach --list shows the attached arrays");
    }
    if (SuspendedAttachment.exists(name)) {
      console.note(
          "to restore what a rollback has stopped, run mirrorctl rollback %s --reattach; to give that up, repeat this command",
          name);
    }
    if (hasFailover && forget) {
      failover.forget(force);
    }
    if (removesUnits) {
      boot.remove(notes);
    } else if (hasFailover && !forget) {
      console.note(
          "this host will stand by for %1$s again at the next boot; to prevent that, run mirrorctl detach %1$s --forget",
          name);
    } else if (boot.isEnabled()) {
      console.note(
          "%1$s will be attached again at the next boot; to prevent that, run mirrorctl detach %1$s --forget",
          name);
    }
    return printDetached(console);
  }

  /** A kubelet would restart the containers with an empty directory instead of the volume. */
  private void requireNoPods() throws IOException {
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(name);
    Optional<Path> mount =
        attached.isPresent() ? Publications.of(attached.get()).ofKubelet() : Optional.empty();
    if (mount.isPresent() || (!force && new PodLease(name).isRequested())) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s: Kubernetes pods use the volume; delete them, and the kubelet detaches it. If the kubelet no longer runs, %suse --force, which loses unsynced data"
              .formatted(name, mount.map("unmount %s, and "::formatted).orElse("")));
    }
  }

  private ExitCode printDetached(Console console) {
    console.print(
        CommandOutputReport.builder()
            .data("name", name)
            .data("detached", true)
            .line(name + ": detached")
            .build());
    return ExitCode.DONE;
  }
}
