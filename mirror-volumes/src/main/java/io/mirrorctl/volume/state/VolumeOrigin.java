package io.mirrorctl.volume.state;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import java.util.Optional;
import java.util.UUID;
import java.util.regex.Pattern;

/**
 * The purpose and the source of a volume that the CSI driver has created. The components are the
 * keys of the stored form, so none may be renamed.
 *
 * @param claim the Kubernetes claim as {@code NAMESPACE/NAME}, which is only displayed
 * @param snapshot the UUID of the snapshot from which the volume was cloned
 */
public record VolumeOrigin(Optional<String> claim, Optional<UUID> snapshot) {
  private static final Pattern CLAIM = Pattern.compile("[\\w.-]{1,63}/[\\w.-]{1,253}");

  /** The origin of a volume that an operator has created. */
  public static final VolumeOrigin NONE = new VolumeOrigin(Optional.empty(), Optional.empty());

  public VolumeOrigin {
    claim.ifPresent(VolumeOrigin::checkClaim);
    requireNonNull(snapshot);
  }

  /** Throws an {@link IllegalArgumentException} unless a text can name a claim. */
  public static void checkClaim(String claim) {
    checkArgument(
        CLAIM.matcher(claim).matches(),
        "\"%s\" cannot be a claim; use a namespace of 1 to 63 and a name of 1 to 253 letters, digits and _ . -",
        claim);
  }
}
