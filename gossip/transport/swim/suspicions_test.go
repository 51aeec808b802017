package swim_test

import ()
