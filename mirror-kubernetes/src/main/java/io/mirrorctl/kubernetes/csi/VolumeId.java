package io.mirrorctl.kubernetes.csi;

import io.grpc.Status;
import io.mirrorctl.core.format.MdUuid;
import java.util.Optional;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A volume's ID in CSI, which is written {@code NAME/UUID}. The UUID keeps a call from reaching a
 * later volume of the same name.
 */
public record VolumeId(String name, UUID uuid) {
  private static final Pattern FORM =
      Pattern.compile("(\\p{Alnum}[\\w.-]{0,31})/([-:\\p{XDigit}]{32,36})");

  /**
   * Parses an ID, whose UUID may also be written as {@code mirrorctl detail} prints it.
   *
   * @return empty if no volume can have this ID
   * @throws io.grpc.StatusRuntimeException {@code INVALID_ARGUMENT} if the text is empty
   */
  public static Optional<VolumeId> parse(String text) {
    Matcher parts = FORM.matcher(CsiCalls.required("volume_id", text));
    try {
      return parts.matches()
          ? Optional.of(new VolumeId(parts.group(1), MdUuid.parse(parts.group(2))))
          : Optional.empty();
    } catch (IllegalArgumentException _) {
      return Optional.empty();
    }
  }

  /** Like {@link #parse}, but a malformed ID is {@code NOT_FOUND}. */
  public static VolumeId require(String text) {
    return parse(text)
        .orElseThrow(() ->
            CsiCalls.refusal(
                Status.NOT_FOUND,
                "\"%s\" is not the ID of a volume; write NAME/UUID, with the UUID that mirrorctl detail NAME shows",
                text));
  }

  @Override
  public String toString() {
    return name + "/" + uuid;
  }
}
