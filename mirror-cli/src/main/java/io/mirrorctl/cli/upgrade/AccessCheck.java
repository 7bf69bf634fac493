package io.mirrorctl.cli.upgrade;

import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.Insecure;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.FencingCheck;
import io.mirrorctl.node.targets.InitiatorsWithoutSecret;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * Finds what a node of release 0.6 or earlier serves, but would refuse after its restart: iSCSI
 * initiators without CHAP, and clustered arrays without fencing. Commands create both, so {@link
 * ServerCheck} cannot find them in the node's files.
 */
record AccessCheck(HostProcesses processes, Consumer<String> notes) {
  /**
   * Checks the running nodes.
   *
   * @throws CommandException with all objections against the first node that has any
   */
  void check(List<NodeUnit> nodes) throws CommandException, InterruptedException {
    for (NodeUnit node : nodes) {
      var client = new NodeClient(node.socket());
      List<String> objections = new ArrayList<>();
      try {
        if (node.unit().isActive() && processes.runsRelease06OrEarlier(client)) {
          checkInitiators(node, client).ifPresent(objections::add);
          checkFencing(node, client).ifPresent(objections::add);
        }
      } catch (IOException e) {
        // A restart is the remedy for a node that hangs, so such a node must not prevent it.
        notes.accept(
            "the initiators and arrays of %s could not be checked: %s"
                .formatted(node.unit().name(), e.getMessage()));
      }
      if (!objections.isEmpty()) {
        throw new CommandException(
            ExitCode.USAGE,
            "%s was left as it is, because %s. Then repeat this command"
                .formatted(node.unit().name(), String.join(". Also, ", objections)));
      }
    }
  }

  private Optional<String> checkInitiators(NodeUnit node, NodeClient client)
      throws IOException, InterruptedException {
    boolean optedOut =
        Stream.concat(
                node.option("--insecure").stream(), node.variable("MIRRORCTL_INSECURE").stream())
            .anyMatch(list -> list.toLowerCase(Locale.ROOT).contains(Insecure.ISCSI.toString()));
    if (optedOut || node.option("--iscsi").isEmpty()) {
      return Optional.empty();
    }
    return InitiatorsWithoutSecret.objection(processes.ask(client, new NodeRequest.Targets()))
        .map(text -> text + ". " + ServerCheck.optOutAdvice(node.unit(), Insecure.ISCSI));
  }

  private Optional<String> checkFencing(NodeUnit node, NodeClient client)
      throws IOException, InterruptedException {
    if (node.option("--cluster").isEmpty()
        || !node.option("--fence").isEmpty()
        || node.variable("MIRRORCTL_FENCE").equals(Optional.of("none"))
        || processes.ask(client, new NodeRequest.Fencing()).required()) {
      return Optional.empty();
    }
    for (ArraySummary array : processes.ask(client, new NodeRequest.Status())) {
      if (array.inSync() > 0) {
        ArrayDetail detail = processes.ask(client, new NodeRequest.Detail(array.name()));
        Optional<String> unfenced =
            detail.bitmap().kind().equals("clustered")
                ? FencingCheck.firstWithoutDiskServer(
                    detail.members().stream().map(ArrayDetail.Member::path).toList(), opener(node))
                : Optional.empty();
        if (unfenced.isPresent()) {
          return Optional.of(
              ("nothing fences the member %s, so this release would not start %s. Configure fence:"
                      + " in the node's file; see mirrorctl help fencing. To accept the risk"
                      + " instead, %s")
                  .formatted(
                      unfenced.get(),
                      array.name(),
                      ServerCheck.variableAdvice(node.unit(), "MIRRORCTL_FENCE=none")));
        }
      }
    }
    return Optional.empty();
  }

  private static DiskOpener opener(NodeUnit node) {
    NbdClientTls tls =
        file(node, "--disk-tls-ca").map(NbdClientTls::trusting).orElse(NbdClientTls.DEFAULT);
    Optional<Path> certificate = file(node, "--disk-tls-cert");
    Optional<Path> key = file(node, "--disk-tls-key");
    if (certificate.isPresent() && key.isPresent()) {
      tls = tls.presenting(certificate.get(), key.get());
    }
    return new DiskOpener(tls.withHostPolicy());
  }

  private static Optional<Path> file(NodeUnit node, String option) {
    return node.option(option).stream().findFirst().map(node::path);
  }
}
