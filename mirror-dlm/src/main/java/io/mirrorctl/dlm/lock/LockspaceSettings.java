package io.mirrorctl.dlm.lock;

import com.google.common.base.Preconditions;
import com.google.common.collect.ImmutableSortedMap;
import io.mirrorctl.core.env.Api;
import java.nio.charset.StandardCharsets;
import java.util.Map;

/**
 * The settings that all members of a lockspace must share. The first member determines them.
 *
 * @param slots the maximum number of members, including slots that await a takeover
 * @param parameters up to {@link #MAX_PARAMETERS} further settings; each name and value has at most
 *     {@link #MAX_TEXT_BYTES} bytes in UTF-8
 */
@Api
public record LockspaceSettings(int slots, Map<String, String> parameters) {
  /** The maximum number of slots. The bitmap of a clustered array has the same limit. */
  public static final int MAX_SLOTS = 256;

  /** The maximum number of parameters. */
  public static final int MAX_PARAMETERS = 64;

  /** The maximum length of a parameter's name or value, in bytes. */
  public static final int MAX_TEXT_BYTES = 255;

  public LockspaceSettings {
    Preconditions.checkArgument(
        slots >= 1 && slots <= MAX_SLOTS,
        "a lockspace has 1 to %s slots, not %s",
        MAX_SLOTS,
        slots);
    Preconditions.checkArgument(
        parameters.size() <= MAX_PARAMETERS,
        "a lockspace has at most %s parameters",
        MAX_PARAMETERS);
    parameters.forEach((name, text) -> {
      checkText(name);
      checkText(text);
    });
    parameters = ImmutableSortedMap.copyOf(parameters);
  }

  private static void checkText(String text) {
    Preconditions.checkArgument(
        text.getBytes(StandardCharsets.UTF_8).length <= MAX_TEXT_BYTES,
        "a parameter's name and value must each have at most %s bytes: '%s'",
        MAX_TEXT_BYTES,
        text);
  }
}
