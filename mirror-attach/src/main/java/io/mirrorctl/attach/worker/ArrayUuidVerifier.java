package io.mirrorctl.attach.worker;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * Checks by UUID that an export is still the attached array, because another array may have taken
 * its name. Nodes of early releases report no UUID and are trusted.
 */
final class ArrayUuidVerifier {
  private static final Pattern UUID_TEXT = Pattern.compile("UUID ([0-9a-f]{8}(:[0-9a-f]{8}){3})");

  private @Nullable String known;

  /** Rejects an export description whose UUID differs from the first one that was checked. */
  void check(String description) throws DeviceException {
    Matcher found = UUID_TEXT.matcher(description);
    if (!found.find()) {
      return;
    }
    String now = found.group(1);
    if (known != null && !now.equals(known)) {
      throw new DeviceException(
          IoFailure.GONE,
          ("another array now has this name on the node, with UUID %s, not %s; bring the"
                  + " original array back, or detach the device and attach the new array")
              .formatted(now, known));
    }
    known = now;
  }
}
