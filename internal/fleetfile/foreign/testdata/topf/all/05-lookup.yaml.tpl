{{ getHostByName "localhost" }}
