package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.ProblemCode;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/** A health check that warns before a file system fills up or a certificate expires. */
final class DiskSpaceAndCertExpiryCheck {
  private static final long MIN_STATE_BYTES = 64 << 20;
  private static final Duration RENEWAL_PERIOD = Duration.ofDays(30);

  /**
   * The status of the host resources (disk space and certificates) that one process or disk depends
   * on.
   *
   * @param owner names the process in a sentence, such as "node n1"
   */
  record Source(String array, String subject, String owner, HostResourceStatus resources) {
    private HealthFinding finding(ProblemCode code, String message) {
      return new HealthFinding(code, array, subject, message);
    }
  }

  private DiskSpaceAndCertExpiryCheck() {}

  static void findProblems(List<Source> sources, Instant now, Consumer<HealthFinding> out) {
    // Members in the same file system compete for its free space.
    Map<Long, Long> demand = new HashMap<>();
    sources.stream()
        .flatMap(source -> source.resources().member().stream())
        .forEach(space -> demand.merge(space.fileSystem(), space.unallocatedBytes(), Long::sum));
    for (Source source : sources) {
      HostResourceStatus host = source.resources();
      host.member()
          .filter(space ->
              space.unallocatedBytes() > 0
                  && demand.getOrDefault(space.fileSystem(), 0L) > space.freeBytes())
          .map(space ->
              "The file system that holds %s has %s free, but its sparse members can grow by %s"
                  .formatted(
                      source.subject(),
                      ByteSize.format(space.freeBytes()),
                      ByteSize.format(demand.getOrDefault(space.fileSystem(), 0L))))
          .ifPresent(message -> out.accept(source.finding(ProblemCode.MEMBER_SPACE_LOW, message)));
      host.state()
          .filter(state -> state.freeBytes() < MIN_STATE_BYTES)
          .map(state ->
              "The state directory %s of %s has only %s free"
                  .formatted(state.path(), source.owner(), ByteSize.format(state.freeBytes())))
          .ifPresent(message -> out.accept(source.finding(ProblemCode.STATE_SPACE_LOW, message)));
      host.certificate()
          .ifPresent(certificate -> {
            Instant expiry = Instant.ofEpochMilli(certificate.notAfterMillis());
            if (expiry.isBefore(now.plus(RENEWAL_PERIOD))) {
              out.accept(
                  source.finding(
                      ProblemCode.CERTIFICATE_EXPIRING,
                      "The certificate %s of %s %s at %s"
                          .formatted(
                              certificate.file(),
                              source.owner(),
                              expiry.isBefore(now) ? "expired" : "expires",
                              expiry)));
            }
          });
    }
  }
}
