package io.mirrorctl.cli.command.array;

import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.joining;
import static java.util.stream.Collectors.mapping;
import static java.util.stream.Collectors.toList;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.versions.HostService;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Optional;

/**
 * The part of {@code status} that shows where an older version still runs.
 *
 * @param installed the build of this command
 * @param host the name of this host in {@code older}
 * @param older the services that run an older version, those of this host first
 * @param isInstalledNewest whether no service runs a later build than this command
 */
record OlderServicesReport(
    BuildIdentity installed, String host, List<RunningVersion> older, boolean isInstalledNewest) {
  private static final String INDENT = " ".repeat(10);

  /** The largest number of services that a line names. */
  private static final int MAX_NAMED = 8;

  /**
   * Combines the command's own view of this host with the node's view. The command's is more
   * recent, but lacks the processes that its user may not inspect.
   */
  static OlderServicesReport of(
      BuildIdentity installed, List<HostService> local, ClusterVersions reported) {
    String host = reported.node();
    List<RunningVersion> all = new ArrayList<>(local.stream().map(one -> one.on(host)).toList());
    reported.services().stream()
        .filter(one ->
            !one.host().equals(host) || local.stream().noneMatch(own -> own.pid() == one.pid()))
        .forEach(all::add);
    var versions = new ClusterVersions(host, all);
    List<RunningVersion> older = new ArrayList<>(versions.olderServices(installed));
    local.stream()
        .filter(one -> isReplaced(one, installed))
        .map(one -> one.on(host))
        .filter(one -> !older.contains(one))
        .forEach(older::add);
    older.sort(Comparator.comparing(one -> !one.host().equals(host)));
    return new OlderServicesReport(
        installed, host, List.copyOf(older), !versions.hasNewerThan(installed));
  }

  /** Returns whether the installed program has replaced a build that cannot be ordered with it. */
  private static boolean isReplaced(HostService service, BuildIdentity installed) {
    return !service.runsInstalled()
        && service
            .build()
            .filter(build -> build.commit().isPresent() == installed.commit().isPresent())
            .filter(build -> !installed.isOlderThan(build))
            .isPresent();
  }

  /** Returns the keys for scripts. */
  CommandOutputReport data() {
    return CommandOutputReport.builder()
        .data("build", installed.text())
        .items(
            "olderServices",
            older.stream()
                .map(service ->
                    CommandOutputReport.builder()
                        .data("host", service.host())
                        .data("local", isLocal(service))
                        .data("service", service.kind())
                        .data("name", Optional.of(service.name()).filter(name -> !name.isEmpty()))
                        .data("build", service.build())
                        .build())
                .toList())
        .build();
  }

  /** Returns the human-readable form, which is empty if no older version runs. */
  CommandOutputReport text() {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!older.isEmpty()) {
      report.line("");
      report.line(
          "NOTE      Some services run an older version. This host has %s installed."
              .formatted(installed));
      older.stream()
          .collect(
              groupingBy(
                  service -> List.of(hostText(service), service.versionText()),
                  LinkedHashMap::new,
                  mapping(RunningVersion::label, toList())))
          .forEach((key, labels) ->
              report.line(
                  "%s  %s: %s: %s"
                      .formatted(INDENT, key.getFirst(), names(labels), key.getLast())));
      advice().forEach(sentence -> report.line(INDENT + sentence));
    }
    return report.build();
  }

  private String hostText(RunningVersion service) {
    return isLocal(service) ? host + " (this host)" : service.host();
  }

  private static String names(List<String> labels) {
    return labels.stream().limit(MAX_NAMED).collect(joining(", "))
        + (labels.size() > MAX_NAMED ? " and %d more".formatted(labels.size() - MAX_NAMED) : "");
  }

  private boolean isLocal(RunningVersion service) {
    return service.host().equals(host);
  }

  /** Returns the hosts on which {@code upgrade} would restart or reload a service. */
  List<String> hostsToUpgrade() {
    return older.stream()
        .filter(service ->
            !service.hasKind(ServiceKind.ATTACH_SERVICE)
                && !service.hasKind(ServiceKind.ATTACH_SUPERVISOR))
        .map(RunningVersion::host)
        .distinct()
        .toList();
  }

  private List<String> advice() {
    List<String> advice = new ArrayList<>();
    List<String> hosts = new ArrayList<>(hostsToUpgrade());
    if (isInstalledNewest && hosts.remove(host)) {
      advice.add("To switch this host to the installed version, run mirrorctl upgrade.");
    }
    if (!hosts.isEmpty()) {
      advice.add(
          "On %s, install the newest version and run mirrorctl upgrade."
              .formatted(String.join(", ", hosts)));
    }
    if (older.stream().anyMatch(service -> service.hasKind(ServiceKind.ATTACH_SERVICE))) {
      advice.add("To find out how to switch an attach service, run mirrorctl upgrade on its host.");
    }
    if (older.stream().anyMatch(service -> service.hasKind(ServiceKind.ATTACH_SUPERVISOR))) {
      advice.add("An attach supervisor keeps its version until its array is attached again.");
    }
    return advice;
  }
}
