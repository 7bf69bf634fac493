package io.mirrorctl.dlm.lock;

import com.google.common.base.Preconditions;
import java.util.regex.Pattern;

/** The ZooKeeper paths of one lockspace's entries; see docs/reference/formats.md. */
record LockspaceZnodePaths(String lockspace) {
  static final String ROOT = "/lockspaces";

  private static final Pattern NAME = Pattern.compile("(?!\\.{1,2}$)[A-Za-z0-9._:-]{1,64}");

  LockspaceZnodePaths {
    checkName(lockspace);
  }

  static void checkName(String name) {
    Preconditions.checkArgument(
        NAME.matcher(name).matches(),
        "'%s' is not a valid name: use 1 to 64 letters, digits and . _ : - characters;"
            + " . and .. are not allowed",
        name);
  }

  String base() {
    return ROOT + "/" + lockspace;
  }

  String view() {
    return base() + "/view";
  }

  String grantBase() {
    return base() + "/numbers";
  }

  String locks() {
    return base() + "/locks";
  }

  String resource(String resource) {
    return locks() + "/" + resource;
  }
}
