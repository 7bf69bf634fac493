package io.mirrorctl.attach.worker;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * Checks by UUID that an NBD export is still the attached array. The check is needed because
 * another array might now have the same export name. Nodes that run early releases report no UUID,
 * so their exports are accepted without a check.
 */
final class ArrayUuidVerifier {
  static final Pattern UUID_TEXT = Pattern.compile("UUID ([0-9a-f]{8}(:[0-9a-f]{8}){3})");

  private @Nullable String expectedUuid;

  /**
   * Rejects an export description if its UUID differs from the first UUID that this verifier saw.
   */
  void check(String description) throws DeviceException {
    Matcher found = UUID_TEXT.matcher(description);
    if (!found.find()) {
      return;
    }
    String uuid = found.group(1);
    if (expectedUuid != null && !uuid.equals(expectedUuid)) {
      throw new DeviceException(
              IoFailure.GONE,
              ("the node now serves a different array under this name (UUID %s instead of "
                      + "%s); restore the original array on the node, or detach the device and attach"
                      + " the new array")
                  .formatted(uuid, expectedUuid))
          .selfExplanatory();
    }
    expectedUuid = uuid;
  }
}
