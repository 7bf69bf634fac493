package io.mirrorctl.kubernetes.controller;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import io.grpc.Status;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.volume.state.VolumeOrigin;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * The parameters of a volume: those of its StorageClass, and those that the provisioner adds.
 *
 * @param members the number of copies
 * @param claim the claim as {@code NAMESPACE/NAME}, if both are known
 */
record Parameters(
    int members,
    Optional<String> claimName,
    Optional<String> claim,
    Optional<String> preferredHost) {
  static final String MEMBERS = "members";
  private static final String RESERVED_PREFIX = "csi.storage.k8s.io/";

  /** Parses the parameters of a volume, or throws {@code INVALID_ARGUMENT}. */
  static Parameters of(Map<String, String> given) {
    checkKeys(given, Set.of(MEMBERS, Driver.PREFERRED_HOST), "the only parameter is " + MEMBERS);
    String members = given.getOrDefault(MEMBERS, "2");
    if (!members.matches("[1-8]")) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the parameter members is \"%s\", but must be a number of copies from 1 to 8",
          members);
    }
    Optional<String> name = optional(given, Driver.CLAIM_NAME);
    Optional<String> claim =
        optional(given, Driver.CLAIM_NAMESPACE)
            .flatMap(namespace -> name.map(known -> namespace + "/" + known));
    try {
      claim.ifPresent(VolumeOrigin::checkClaim);
    } catch (IllegalArgumentException e) {
      throw refusal(Status.INVALID_ARGUMENT, "%s", String.valueOf(e.getMessage()));
    }
    return new Parameters(
        Integer.parseInt(members), name, claim, optional(given, Driver.PREFERRED_HOST));
  }

  /** Checks the parameters of a snapshot, or throws {@code INVALID_ARGUMENT}. */
  static void checkForSnapshot(Map<String, String> given) {
    checkKeys(given, Set.of(), "a snapshot has no parameters");
  }

  private static void checkKeys(Map<String, String> given, Set<String> known, String reason) {
    for (String key : given.keySet()) {
      if (!known.contains(key) && !key.startsWith(RESERVED_PREFIX)) {
        throw refusal(
            Status.INVALID_ARGUMENT,
            "the parameter \"%s\" is unknown; remove it, because %s",
            key,
            reason);
      }
    }
  }

  private static Optional<String> optional(Map<String, String> given, String key) {
    return Optional.ofNullable(given.get(key)).filter(value -> !value.isEmpty());
  }
}
