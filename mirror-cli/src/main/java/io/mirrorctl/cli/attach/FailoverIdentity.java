package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.FailoverDirectory;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.setup.SetupHostName;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.HostProfile;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The name under which this host appears in an array's failover record. That is its name in the
 * cluster, whereas supervisors of an earlier release use the kernel's host name.
 */
record FailoverIdentity(HostSystem host, FailoverConfig config, String kernelName) {
  /** Returns the enrollment that a supervisor of this release sends. */
  Enrollment enrollment() throws IOException {
    List<String> options = new ArrayList<>();
    new FailoverUnits(host, config.array())
        .mountOptions(config)
        .ifPresent(text -> options.addAll(List.of("--mount-options", text)));
    config
        .via()
        .ifPresent(via -> options.addAll(List.of("--via", via.name().toLowerCase(Locale.ROOT))));
    if (config.socket().isEmpty()) {
      config.nodes().uris().forEach(uri -> options.addAll(List.of("--nbd", uri.toString())));
      NbdClientTls tls = config.nodes().tls();
      tls.authorities()
          .ifPresent(file -> options.addAll(List.of("--disk-tls-ca", file.toString())));
      tls.certificate()
          .ifPresent(file -> options.addAll(List.of("--disk-tls-cert", file.toString())));
      tls.key().ifPresent(file -> options.addAll(List.of("--disk-tls-key", file.toString())));
    }
    Optional<String> name = clusterName();
    return new Enrollment(
        config.uuid(),
        config.array(),
        name.orElse(kernelName),
        config.settings().toMap(),
        Optional.of(
            new HostProfile(
                name.map(_ -> kernelName),
                options,
                Optional.of(new HostProfile.Adoption(config.revision(), Optional.empty())))));
  }

  private Optional<String> clusterName() {
    try {
      return config.host().isPresent()
          ? config.host()
          : Optional.of(SetupHostName.read(host)).filter(name -> !name.equals(HostName.local()));
    } catch (IOException _) {
      return Optional.empty(); // A damaged file of setup must not stop the services.
    }
  }

  /** Returns the entry that the supervisor has used last since this host booted. */
  Optional<Candidate> currentEntry(FailoverRecord record) throws IOException {
    var files =
        new FailoverDirectory(host.path(FailoverDirectory.of(config.array()).path().toString()));
    return files
        .checkpoint()
        .flatMap(lease ->
            record.candidates().stream()
                .filter(one -> one.run() == lease.run())
                .max(Comparator.comparingLong(Candidate::sequence)));
  }

  /** Returns the names of all entries that belong to this host. */
  List<String> entries(FailoverRecord record) throws IOException {
    Optional<Candidate> former =
        record
            .candidate(kernelName)
            .filter(
                one -> one.kernelName().isEmpty() && one.state() == FailoverRecord.State.OFFLINE);
    return Stream.of(currentEntry(record), clusterName().flatMap(record::candidate), former)
        .flatMap(Optional::stream)
        .map(Candidate::host)
        .distinct()
        .toList();
  }
}
