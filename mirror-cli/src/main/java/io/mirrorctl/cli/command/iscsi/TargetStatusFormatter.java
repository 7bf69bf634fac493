package io.mirrorctl.cli.command.iscsi;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ReportedState.OfLun;
import io.mirrorctl.node.targets.TargetStatus;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Formats the status of a node's iSCSI targets as reports. */
public final class TargetStatusFormatter {
  private TargetStatusFormatter() {}

  /** Returns the report for all targets. */
  static CommandOutputReport list(Console console, List<TargetStatus> targets) {
    if (!console.isHumanReadable()) {
      return CommandOutputReport.builder()
          .items("targets", targets.stream().map(TargetStatusFormatter::data).toList())
          .build();
    }
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (targets.isEmpty()) {
      report.line("no targets; mirrorctl target create IQN creates one");
    }
    targets.forEach(target -> lines(target).forEach(report::line));
    return report.build();
  }

  /** The target and LUN number at which initiators find an array. */
  private record LunLocation(TargetStatus target, int lun) {
    CommandOutputReport data() {
      return CommandOutputReport.builder()
          .data("target", target.iqn())
          .data("lun", lun)
          .data("sessions", target.sessions().size())
          .build();
    }

    @Override
    public String toString() {
      int count = target.sessions().size();
      Optional<String> head = servedByText(target);
      String sessions =
          switch (count) {
            // Other nodes may have sessions.
            case 0 -> head.isPresent() ? "" : ", no sessions";
            case 1 -> ", 1 session";
            default -> ", %d sessions".formatted(count);
          };
      return "LUN %d of %s%s%s"
          .formatted(lun, target.iqn(), head.map(", "::concat).orElse(""), sessions);
    }
  }

  /** Returns a description of the cluster nodes that serve a target. */
  private static Optional<String> servedByText(TargetStatus target) {
    return target.mode().equals("single")
        ? Optional.empty()
        : Optional.of(
            target.heads().isEmpty()
                ? "not currently served by any node"
                : "served by " + String.join(", ", target.heads()));
  }

  private static Optional<LunLocation> findLun(String array, List<TargetStatus> targets) {
    return targets.stream()
        .flatMap(target ->
            target.luns().stream()
                .filter(lun -> lun.array().equals(array))
                .map(lun -> new LunLocation(target, lun.lun())))
        .findFirst();
  }

  /**
   * Returns a description of the LUN that exports an array, or an empty string if the array is not
   * a LUN.
   */
  public static String text(String array, List<TargetStatus> targets) {
    return findLun(array, targets).map(LunLocation::toString).orElse("");
  }

  /** Returns the section of an array's report that describes the array's LUN. */
  public static CommandOutputReport lun(String array, List<TargetStatus> targets) {
    Optional<LunLocation> location = findLun(array, targets);
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    location.ifPresent(found -> report.text("iSCSI", found.toString()));
    return report.group("lun", location.map(LunLocation::data)).build();
  }

  private static CommandOutputReport data(TargetStatus target) {
    return CommandOutputReport.builder()
        .data("iqn", target.iqn())
        .data("mode", target.mode())
        .data("balanced", target.balanced())
        .data("head", target.head())
        .data("heads", target.heads())
        .items("luns", target.luns().stream().map(TargetStatusFormatter::lun).toList())
        .items(
            "initiators",
            target.initiators().stream()
                .map(one ->
                    CommandOutputReport.builder()
                        .data("name", one.name())
                        .data("chap", one.chap())
                        .build())
                .toList())
        .items("sessions", target.sessions().stream().map(TargetStatusFormatter::session).toList())
        .build();
  }

  private static CommandOutputReport lun(TargetStatus.Lun lun) {
    return CommandOutputReport.builder()
        .data("lun", lun.lun())
        .data("array", lun.array())
        .data("identity", lun.identity())
        .data("thin", lun.thin())
        .data("removable", lun.removable())
        .data("readOnly", lun.readOnly())
        .data("blockSize", lun.blockSize())
        .data("sharedWithNbd", lun.sharedWithNbd())
        .data("atomic", lun.atomic())
        .data("state", lun.state())
        .build();
  }

  private static CommandOutputReport session(TargetStatus.Session session) {
    return CommandOutputReport.builder()
        .data("initiator", session.initiator())
        .data("isid", session.isid())
        .data("head", session.head())
        .data("since", session.since())
        .build();
  }

  private static Stream<String> lines(TargetStatus target) {
    return Stream.of(
            Stream.of(target.iqn()),
            servedByText(target).map("  "::concat).stream(),
            target.luns().stream().map(lun -> text(target.iqn(), lun)),
            target.luns().isEmpty() ? Stream.of("  no LUNs") : Stream.<String>of(),
            target.initiators().stream().map(TargetStatusFormatter::text),
            target.initiators().isEmpty()
                ? Stream.of("  no initiator may log in")
                : Stream.<String>of(),
            target.sessions().stream()
                .map(one -> "  connected %s since %s".formatted(one.initiator(), one.since())))
        .flatMap(lines -> lines);
  }

  private static String text(String target, TargetStatus.Lun lun) {
    String traits =
        Stream.of(
                lun.thin() ? "thin" : "thick",
                "blocks of %d bytes".formatted(lun.blockSize()),
                lun.removable() ? "removable" : "",
                lun.readOnly() ? "read-only" : "",
                lun.sharedWithNbd() ? "shared with NBD clients" : "",
                lun.atomic() ? "atomic writes" : "",
                switch (OfLun.of(lun.state())) {
                  case READY -> "";
                  case LOST -> "not served: " + TargetStatus.lost(lun.array());
                  case FOREIGN ->
                      "not served: " + TargetStatus.foreign(target, lun.lun(), lun.array());
                  case WAITING -> "not ready, because the array is not available";
                })
            .filter(trait -> !trait.isEmpty())
            .collect(Collectors.joining(", "));
    return "  LUN %-5d %s: %s".formatted(lun.lun(), lun.array(), traits);
  }

  private static String text(TargetStatus.Allowed allowed) {
    return "  allowed   %s%s"
        .formatted(
            allowed.name().equals("any") ? "any initiator" : allowed.name(),
            switch (allowed.chap()) {
              case "none" -> ", without authentication";
              case "missing" ->
                  ", but it cannot log in until mirrorctl target allow generates its secret";
              case "mutual" -> ", with CHAP both ways";
              default -> ", with CHAP";
            });
  }
}
